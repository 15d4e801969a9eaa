// Package memory configures Go's garbage collector. Its limit follows the memory that the process may use, and its headroom follows
// the load.
package memory

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// share is the fraction of the available memory that Go may use. The rest is for memory that Go does not count:
	// thread stacks, the kernel's connection buffers, and mapped pages of the database.
	share = 0.85
	// leastRest is the minimum that remains for memory that Go does not count. A small machine needs almost as much of
	// it as a large one.
	leastRest = 64 << 20
	// checkInterval is how often the available memory is read again. The available memory may change while the member
	// runs.
	checkInterval = 10 * time.Second
)

// Limit sets Go's memory limit to a fraction of the cgroup's limit or of the machine's memory, whichever is smaller.
// Near the limit, the garbage collector runs more often. Package server/budget uses the same limit to determine how
// much memory client requests may use.
//
// GOMEMLIMIT in the environment takes precedence. AUTOMEMLIMIT sets another fraction, or prevents a limit if it is
// "off". If this variable or a limit of the cgroup cannot be read, Limit returns the error, and continues without it.
// If nothing is known, no limit is set.
func Limit() error {
	if os.Getenv("GOMEMLIMIT") != "" || os.Getenv("AUTOMEMLIMIT") == "off" {
		return nil
	}
	a := &available{machine: memlimit.FromSystem, cgroup: cgroupLimit, known: noLimit}
	_, err := a.cgroup()
	err = errors.Join(err, dropInvalidShare())
	_, _ = memlimit.Set(
		memlimit.WithRatio(share),
		memlimit.WithProvider(func() (uint64, error) {
			bytes, err := a.bytes()
			return withRest(bytes), err
		}),
		memlimit.WithRefreshInterval(context.Background(), checkInterval),
	)
	return err
}

// dropInvalidShare removes AUTOMEMLIMIT from the environment unless it is a fraction, because package memlimit would
// then set no limit at all. An empty value is no error.
func dropInvalidShare() error {
	text := os.Getenv("AUTOMEMLIMIT")
	if fraction, err := strconv.ParseFloat(text, 64); err == nil && 0 < fraction && fraction <= 1 {
		return nil
	}
	if err := os.Unsetenv("AUTOMEMLIMIT"); err != nil || text == "" {
		return err
	}
	return fmt.Errorf("ignored AUTOMEMLIMIT=%q, and used %v: set it to a number above 0 and at most 1, or to off",
		text, share)
}

// available determines the memory that the process may use.
type available struct {
	machine func() (uint64, error)
	// cgroup returns noLimit if there is no limit. If it returns an error, the limit may be lower than its result.
	cgroup func() (uint64, error)
	known  uint64 // the last result for the cgroup
}

// bytes returns the available memory. If a limit of the cgroup cannot be read, the last known one still applies.
func (a *available) bytes() (uint64, error) {
	limit, err := a.cgroup()
	if err != nil {
		limit = min(limit, a.known)
	}
	a.known = limit
	machine, err := a.machine()
	if err != nil && limit != noLimit {
		return limit, nil
	}
	return min(machine, limit), err
}

// withRest reduces the available memory on small machines, so that at least leastRest remains after Go has taken its
// share. Go may use at least half of the memory in any case.
func withRest(available uint64) uint64 {
	most := max(available/2, available-min(available, leastRest))
	return min(available, uint64(float64(most)/share))
}

// ShareAmong returns the environment variable that limits a member to its share of the memory, on a machine that runs
// the given number of members.
func ShareAmong(members int) string { return fmt.Sprintf("AUTOMEMLIMIT=%.3f", share/float64(members)) }
