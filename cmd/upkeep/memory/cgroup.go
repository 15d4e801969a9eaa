package memory

import (
	"errors"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/upkeep-kv/upkeep/internal/cgroup"
)

const noLimit = cgroup.NoLimit

// cgroupLimit returns the lowest memory limit of the process's cgroup and of the cgroups above it. If it returns an
// error, there may be lower limits, which could not be read.
func cgroupLimit() (uint64, error) {
	hard, err := memlimit.FromCgroup()
	switch {
	case errors.Is(err, memlimit.ErrCgroupsNotSupported):
		return noLimit, nil
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup):
		hard, err = noLimit, nil
	case err != nil:
		hard = noLimit
	}
	soft, softErr := cgroup.Self.MemoryHigh()
	return min(hard, soft), errors.Join(err, softErr)
}
