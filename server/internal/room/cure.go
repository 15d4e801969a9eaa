package room

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/config"
)

const (
	// A retention is advised if its writes would fit rateMargin times. Pages can be half empty, and loads vary.
	rateMargin = 3
	// usualRetention is advised if the rate of writes is unknown, as it is after a restart or an import.
	usualRetention = time.Hour
)

// Change is a change of the policy. Zero values change nothing.
type Change struct {
	Quota     int64
	Retention time.Duration
	Recover   bool
}

// Command returns the command that makes the change, in backquotes.
func (c Change) Command() string {
	text := "`upkeepctl maintenance policy set"
	if c.Quota > 0 {
		text += " --quota " + QuotaText(c.Quota)
	}
	if c.Retention > 0 {
		text += " --retention " + TimeText(c.Retention)
	}
	if c.Recover {
		text += " --auto-recover-nospace"
	}
	return text + "`"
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
func TimeText(d time.Duration) string { return (&config.Retention{Period: d}).String() }

// LargerQuota returns a round quota of about twice a size, but not above most. It returns 0 if the size would be near
// that quota, too.
func LargerQuota(size, most int64) int64 {
	quota := int64(1 << 20)
	for quota/3*2 < size && quota < most {
		quota *= 2
	}
	if quota = min(quota, most>>20<<20); size >= percent(quota, promisedPercent) {
		return 0
	}
	return quota
}

// Cure is the advice for an operator after NOSPACE.
type Cure struct {
	// Member is the one that needs the most drastic step, and Verdict is about this member.
	Member  *schedulepb.Figures
	Verdict Verdict
	// Retention is the current one.
	Retention config.Retention
	// Either Quota, if it is positive, or Step brings writes back.
	Quota int64
	Step  Step
	// Lasting keeps the alarm from returning.
	Lasting Change
	// Measured reports whether Lasting.Retention is known to fit at the rate of writes.
	Measured bool
	// ForBackups reports whether Lasting.Retention would be shorter without incremental backups.
	ForBackups bool
}

// FindCure returns the cure for the members under a policy. ok is false if the policy cannot help: a member ignores it,
// has no quota, or lacks disk space.
func FindCure(members []*schedulepb.Figures, p *schedulepb.Policy) (c Cure, ok bool) {
	most, rate, least := int64(math.MaxInt64), 0.0, time.Duration(0)
	for i, v := range Decide(Reported(members, true)) {
		f := members[i]
		if f.File == 0 { // it has not answered
			continue
		}
		if IgnoresPolicy(f) || f.FullDisk != nil {
			return c, false
		}
		if most = min(most, f.Settings.MostQuota); f.DiskFree >= 0 {
			most = min(most, (f.File+f.DiskFree)/2) // the other half is for a defragmentation
		}
		if f.WriteRate > 0 { // a member that has caught up measures too much
			rate = min(cmp.Or(rate, f.WriteRate), f.WriteRate)
		}
		least = max(least, time.Duration(f.Settings.MinRetention))
		if f.IsLeader || c.Member == nil {
			c.Retention = RetentionUnder(p, f)
		}
		worse := cmp.Or(cmp.Compare(v.State, c.Verdict.State), cmp.Compare(c.Verdict.Goal, v.Goal),
			cmp.Compare(v.Step, c.Verdict.Step)) > 0
		if f.Quota > 0 && (c.Member == nil || worse) {
			c.Member, c.Verdict = f, v
		}
	}
	if c.Member == nil {
		return c, false
	}
	c.chooseStep(most)
	if isImport(c.Member) {
		rate = 0
	}
	c.chooseLasting(most, rate, least, RetentionForBackups(p))
	c.Lasting.Recover = !p.GetRecover().GetAutoRecoverNospace()
	return c, true
}

// isImport reports whether new keys have filled a member. Their rate says nothing about the growth of the history.
func isImport(f *schedulepb.Figures) bool {
	return f.Account.GetPackedData() > f.Quota/4 && f.Account.GetHistory() < f.Account.GetData()/4
}

// chooseStep raises the quota if the data takes more than half of it, and otherwise gives up the history if necessary.
func (c *Cure) chooseStep(most int64) {
	f, a := c.Member, c.Member.Account
	c.Step = c.Verdict.Step
	switch {
	case c.Verdict.State != Full:
	case Idle(a.GetPackedLater(), f.Quota):
		// A defragmentation alone would leave little room, and a first retention frees nothing until it has passed.
		if a.GetPackedRetained()-a.GetPackedData() > f.Quota/4 {
			c.Step = max(c.Step, DropHistory)
		}
	case c.Step <= Compact && !c.Verdict.Crowded:
		c.Lasting.Quota = LargerQuota(max(f.Quota, f.File), most)
	default: // near the quota, a wrong estimate could leave the file too large, so the quota is raised first
		c.Quota = LargerQuota(max(f.Quota, f.File), most)
	}
}

// chooseLasting chooses a retention if there is none, or if the current one keeps too much. The policy refuses one that
// does not exceed least, and one below forBackups ends incremental backups. The quota has to grow in both cases.
func (c *Cure) chooseLasting(most int64, rate float64, least, forBackups time.Duration) {
	a := c.Member.Account
	content := a.GetPackedRetained()
	if c.Quota == 0 && c.Step >= DropHistory {
		content = a.GetPackedLater()
	}
	quota := max(c.Member.Quota, c.Quota, c.Lasting.Quota)
	left := percent(quota, promisedPercent) - content
	fitting := usualRetention
	if c.Measured = rate > 0 && left > 0; c.Measured {
		fitting = roundTime(float64(left) / rate / rateMargin)
	}
	switch current := c.Retention; {
	case current.Enabled() && c.Step != DropHistory:
	case current.Period > 0 && current.Period <= fitting:
	case forBackups > max(fitting, least):
		keep := min(forBackups, cmp.Or(current.Period, forBackups))
		if keep != current.Period {
			c.Lasting.Retention, c.ForBackups = keep, true
		}
		needed := LargerQuota(content+int64(rate*keep.Seconds()), most)
		if c.Measured = c.Measured && needed > 0; needed > quota {
			c.Lasting.Quota = needed
		}
	case fitting > least:
		c.Lasting.Retention = fitting
	case c.Quota == 0:
		c.Lasting.Quota = LargerQuota(max(c.Member.Quota, content+int64(rate*least.Seconds())), most)
	}
}

// roundTime returns the longest usual retention within a number of seconds: at least a second, and at most a day.
func roundTime(seconds float64) time.Duration {
	const s, m, h = time.Second, time.Minute, time.Hour
	usual := []time.Duration{2 * s, 5 * s, 10 * s, 30 * s, m, 2 * m, 5 * m, 10 * m, 30 * m, h, 3 * h, 8 * h, 24 * h}
	for _, d := range slices.Backward(usual) {
		if d.Seconds() <= seconds {
			return d
		}
	}
	return s
}
