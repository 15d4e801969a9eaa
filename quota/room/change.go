package room

import (
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Change is a change of the policy. Zero values change nothing.
type Change struct {
	Quota     int64
	Retention time.Duration
	Recover   bool
}

// Command returns the command that makes the change, in backquotes.
func (c Change) Command() string {
	var flags []string
	if c.Quota > 0 {
		flags = append(flags, "--quota", QuotaText(c.Quota))
	}
	if c.Retention > 0 {
		flags = append(flags, "--retention", TimeText(c.Retention))
	}
	if c.Recover {
		flags = append(flags, "--auto-recover-nospace")
	}
	return cmdline.Ctl("maintenance policy set", flags...)
}

// Flags returns etcd's flags for the quota and the retention of the change.
func (c Change) Flags() string {
	p := &schedulepb.Policy{Quota: c.Quota}
	if c.Retention > 0 {
		p.Retention = new(int64(c.Retention))
	}
	return FlagsFor(p)
}

// QuotaText formats a size exactly, as a value of --quota.
func QuotaText(bytes int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); bytes%size == 0 {
			return fmt.Sprint(bytes/size, unit)
		}
	}
	return fmt.Sprint(bytes)
}

// TimeText formats a duration as a value of --retention.
func TimeText(d time.Duration) string { return (&autocompact.Retention{Period: d}).String() }
