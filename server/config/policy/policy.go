// Package policy validates maintenance policies, both the one from a member's flags and the one that is set for the whole cluster:
//
//	faults := policy.Check(&schedulepb.Policy{Settle: new(int64(-1))})
//	faults[0].Flags    // --upkeep-settle must not be negative
//	faults[0].Policy   // the pause between two tasks must not be negative
package policy

import (
	"errors"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/internal/weekly"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config/rule"
)

// DefaultDefragRule is the rule of a member whose flags set none.
const DefaultDefragRule = "gain > 100MiB && gain_share > 45%"

// DefaultKeepCount is the number of full backups to keep if an operator has set no limit.
const DefaultKeepCount = 7

// DropDefaultCount removes a limit on the number of backups that nobody has chosen, if there is another limit.
func DropDefaultCount(b *schedulepb.BackupPolicy) {
	// A stored policy may have another count, although its field still calls the count the default.
	if b.GetKeepCountIsDefault() && b.KeepCount == DefaultKeepCount && (b.KeepAge > 0 || b.KeepBytes > 0) {
		b.KeepCount, b.KeepCountIsDefault = 0, false
	}
}

// Fault is one error in a policy. Flags describes it with the name of the flag, and Policy with the name of the field.
type Fault struct{ Flags, Policy error }

// Check returns all errors in a policy. It does not check the destination of backups.
func Check(p *schedulepb.Policy) []Fault {
	var faults []Fault
	parsed := func(flag string, err error) {
		if err != nil {
			faults = append(faults, Fault{fmt.Errorf("--%s: %w", flag, err), err})
		}
	}
	// An empty rule is valid only if defragmentation is disabled.
	if d := p.GetDefrag(); d.GetEnabled() || d.GetRule() != "" {
		_, err := rule.Parse(d.GetRule())
		parsed("upkeep-defrag-rule", err)
	}
	_, err := weekly.Parse(p.GetDefrag().GetWindow())
	parsed("upkeep-window", err)
	_, err = weekly.Parse(p.GetBackup().GetWindow())
	parsed("upkeep-backup-window", err)
	if b := p.GetBackup(); b.GetEnabled() && b.FullInterval == 0 && b.IncrementalInterval == 0 {
		faults = append(faults, Fault{
			errors.New("--upkeep-backup-to is given, but --upkeep-backup-full-interval and --upkeep-backup-incremental-interval " +
				"are both 0: set one of them"),
			errors.New("backups are enabled, but neither the full nor the incremental interval is set"),
		})
	}
	if i := p.GetIntegrity(); i.GetEnabled() && i.Interval == 0 {
		faults = append(faults, Fault{
			errors.New("--upkeep-check-interval is not set"),
			errors.New("the comparison of the members is enabled, but its interval is not set"),
		})
	}
	if after := time.Duration(p.GetMembers().GetReplaceAfter()); after > 0 && after < leastReplaceAfter {
		err := fmt.Errorf("the time after which a voter is replaced must be at least %v, because a voter that restarts is unreachable for "+
			"some seconds", leastReplaceAfter)
		faults = append(faults, Fault{err, err})
	}
	if keep := time.Duration(p.GetRetention()); keep != 0 && keep < time.Second {
		err := fmt.Errorf("the retention must be at least 1s, or 0 to stop automatic compaction, not %v", keep)
		faults = append(faults, Fault{err, err})
	}
	if p.GetQuota() < 0 {
		err := errors.New("the quota must not be negative: give a size such as 8GiB, or 0 to leave it to the flags")
		faults = append(faults, Fault{err, err})
	}
	return append(faults, negative(p)...)
}

// leastReplaceAfter is the minimum time after which a voter can be replaced.
const leastReplaceAfter = 10 * time.Second

func negative(p *schedulepb.Policy) (faults []Fault) {
	const ofBackups = "the intervals and limits of backups"
	b := p.GetBackup()
	for _, setting := range []struct {
		flag, name string
		value      int64
	}{
		{"upkeep-defrag-min-interval", "the minimum interval between two defragmentations", p.GetDefrag().GetMinInterval()},
		{"upkeep-settle", "the pause between two tasks", p.GetSettle()},
		{"upkeep-check-interval", "the interval between two comparisons of the members", p.GetIntegrity().GetInterval()},
		{"upkeep-backup-full-interval", ofBackups, b.GetFullInterval()},
		{"upkeep-backup-incremental-interval", ofBackups, b.GetIncrementalInterval()},
		{"upkeep-backup-keep-count", ofBackups, int64(b.GetKeepCount())},
		{"upkeep-backup-keep-age", ofBackups, b.GetKeepAge()},
		{"upkeep-backup-keep-bytes", ofBackups, b.GetKeepBytes()},
		{"upkeep-recover-keep-revisions", "the number of revisions that recovery keeps", p.GetRecover().GetKeepRevisions()},
	} {
		if setting.value < 0 {
			faults = append(faults, Fault{
				fmt.Errorf("--%s must not be negative", setting.flag), fmt.Errorf("%s must not be negative", setting.name),
			})
		}
	}
	if m := p.GetMembers(); m.GetVoters() < 0 || m.GetReplaceAfter() < 0 { // no flag sets these
		err := errors.New("the wanted number of voters and the time after which a voter is replaced must not be negative")
		faults = append(faults, Fault{err, err})
	}
	return faults
}
