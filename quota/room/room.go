package room

import (
	"math"

	"github.com/upkeep-kv/upkeep/internal/reserve"
)

// These thresholds are percentages of the quota.
const (
	// GoalPercent is the size below which maintenance must take a file. With less room, it would be copied all the
	// time.
	GoalPercent = 90
	// From promisedPercent on, the content is near the quota.
	promisedPercent = 80
	// The retention is shortened if the content exceeds shortenPercent, until it is at most shortenedPercent.
	shortenPercent, shortenedPercent = 85, 75
	// Below idlePercent, a file needs neither a compaction nor a defragmentation for the sake of room.
	idlePercent = 50
	// While a member waits for its defragmentation, writes may take the file to overdraftPercent.
	overdraftPercent = 125
)

const (
	// leastMargin is the room that a file needs while clients write, however small the quota is.
	leastMargin = 256 << 10
	// Near the quota, the history is compacted in steps of a 64th of the quota.
	stepsInQuota = 64
	// copyPerSecond is the speed that is assumed for a defragmentation, in bytes.
	copyPerSecond = 10 << 20
	// A predicted gain above both of these is more than the error of the estimate. The first is a part of the file.
	errorPercent, errorBytes = 4, 128 << 10
	// hiddenGainPercent is the share of free pages from which a member without an account is defragmented after an
	// alarm. That may be enough, because a defragmentation also merges half-empty pages.
	hiddenGainPercent = 10
)

// Cluster is the input of Decide.
type Cluster struct {
	// Members may be only some of the members. Size is the number of all, which take turns at defragmenting.
	Members []Member
	Size    int
	// Recovering means that writes are refused, or are about to be, and that the question is how to accept them again.
	Recovering bool
}

// Member has the figures of one member. Sizes are in bytes.
type Member struct {
	Quota int64 // 0 or less for none
	File  int64
	// Packed has the size of the file after each step.
	Packed Sizes
	// Uncounted is set for members of etcd and of early releases, which know only their free pages.
	Uncounted bool
	Disk      int64   // the size to which the file can grow on its disk; 0 if it is unknown
	DiskFree  int64   // may be reserve.Unknown
	DiskFull  bool    // whether the disk stops the writes
	Write     int64   // the cost of a write that needs room
	Growth    float64 // of the file, in bytes per second
	// Needs determines the reserve of the disk. Only the fields that NeedsOf sets are used.
	Needs reserve.Needs
}

// Sizes has the size of a file after each Step. For DeleteKeys, it is that without any history or tombstones.
type Sizes [DeleteKeys + 1]int64

// State says how much room a file has left; see the package comment.
type State int

// The states, from the best to the worst.
const (
	Ample State = iota
	Near
	Full
)

// Step is a way to make a file smaller; see the package comment.
type Step int

// The steps, from the mildest to the most drastic.
const (
	Defragment Step = iota
	Compact
	Shorten
	DropHistory
	DeleteKeys
)

// Verdict is the decision about one member. Sizes are in bytes.
type Verdict struct {
	State State
	// Step is the mildest step that takes the file below Goal. It leaves a file of Size, which is smaller by Gain. For
	// DeleteKeys, these are the figures before any key is deleted.
	Step             Step
	Goal, Size, Gain int64
	// Fits reports whether the cluster can take this step by itself.
	Fits bool
	// Crowded reports whether the content is so large that it may soon no longer fit.
	Crowded bool
	// Due has the steps that automatic maintenance should take now, although the file may still have room.
	Due struct{ Defragment, Compact, Shorten bool }
	// Copy describes a defragmentation without any other step.
	Copy Copy
}

// Copy is the prospect of a defragmentation.
type Copy struct {
	Gain int64 // 0 if the copy is not smaller
	// Shrinks and Grows are both false if the difference is within the error of the estimate.
	Shrinks, Grows bool
	LacksDisk      bool
}

// Decide returns a verdict for each member, in the same order.
func Decide(c Cluster) []Verdict {
	verdicts := make([]Verdict, len(c.Members))
	for i, m := range c.Members {
		verdicts[i] = c.decide(m)
	}
	return verdicts
}

func (c Cluster) decide(m Member) Verdict {
	v := Verdict{Goal: math.MaxInt64, Copy: m.copy()}
	if m.Quota > 0 {
		v.Goal = c.goal(m)
		v.State = c.state(m)
		v.Crowded = Crowded(m.Packed[Shorten], m.Quota)
	}
	if m.DiskFull {
		v.State = Full
	}
	for v.Step < DeleteKeys && !c.enough(m, v.Step) {
		v.Step++
	}
	v.Size = m.Packed[min(v.Step, DropHistory)]
	v.Gain = max(0, m.File-v.Size)
	// Free pages are room on the disk, but not in the quota.
	needsNoCopy := m.DiskFull && (m.Quota <= 0 || m.File < m.Quota)
	v.Fits = v.Step <= Shorten && (needsNoCopy || m.DiskHolds(v.Size))
	switch {
	case m.Target() <= 0:
	case c.Recovering:
		hidden := m.Uncounted && v.Copy.Gain > percent(m.File, hiddenGainPercent)
		v.Due.Defragment = v.State == Full && (v.Step == Defragment || hidden)
	default:
		// A defragmentation has to double the room at least, so that a full database is not copied again and again.
		worthwhile := v.Copy.Gain >= max(m.Quota-m.File-m.Write, (m.Quota-v.Goal)/2)
		forQuota := m.Quota > 0 && v.State != Ample && v.Fits && worthwhile && !v.Copy.LacksDisk
		v.Due.Defragment = forQuota || m.copyForDisk()
		v.Due.Compact = !Idle(m.File, m.Target()) && m.Packed[Defragment]-m.Packed[Compact] >= TrimBytes(m.Target())
		v.Due.Shorten = m.Quota > 0 && m.Packed[Compact] > percent(m.Quota, shortenPercent) &&
			m.Packed[Compact]-m.Packed[Shorten] >= TrimBytes(m.Quota)
	}
	return v
}

func (c Cluster) goal(m Member) int64 {
	goal := percent(m.Quota, GoalPercent)
	if c.Recovering {
		return goal
	}
	return min(goal, m.Quota-leastMargin)
}

// enough reports whether a step makes a file small enough.
func (c Cluster) enough(m Member, step Step) bool {
	if m.DiskFull && (step == Shorten || !m.DiskTakesWrites(m.Packed[step])) {
		return false
	}
	return m.Quota <= 0 || m.Packed[step]+m.Write < c.goal(m) || c.onlyTombstones(m, step)
}

// onlyTombstones reports whether a step misses the goal only because of the last tombstones, and leaves room for the
// write after which they can go.
func (c Cluster) onlyTombstones(m Member, step Step) bool {
	size, goal := m.Packed[step], c.goal(m)
	return c.Recovering && size >= goal && size < m.Quota &&
		size <= m.Packed[DropHistory] && m.Packed[DeleteKeys] < goal
}

func (c Cluster) state(m Member) State {
	left, margin := m.Quota-m.File-m.Write, m.Quota-c.goal(m)
	full := left <= 0
	if c.Recovering {
		packed := c.onlyTombstones(m, Defragment) && !m.copy().Shrinks
		full = full || left <= margin && !packed
	}
	turns := float64(c.Size) * (1 + float64(m.Packed[Defragment])/copyPerSecond) // in seconds
	switch {
	case full:
		return Full
	case !Idle(m.File+m.Write, m.Quota) && left <= margin+int64(m.Growth*turns):
		return Near
	}
	return Ample
}

func (m Member) copy() Copy {
	size := m.Packed[Defragment]
	return Copy{
		Gain:      max(0, m.File-size),
		Shrinks:   shrinks(m.File, size),
		Grows:     size-m.File > errorBytes,
		LacksDisk: !m.DiskHolds(size),
	}
}

// shrinks reports whether a size falls by more than the error of the estimate. The few pages that a member's own
// records take or free are within this error.
func shrinks(from, to int64) bool { return from-to > max(percent(from, errorPercent), errorBytes) }

// Idle reports whether a file is so small that nothing is due, whatever it contains. It spares callers the figures.
func Idle(file, quota int64) bool { return file < percent(quota, idlePercent) }

// Crowded reports whether content is so large that it may soon no longer fit.
func Crowded(content, quota int64) bool { return content >= percent(quota, promisedPercent) }

// MayGrowTo returns the size up to which a defragmentation may enlarge a file. It is 0 if there is no quota.
func MayGrowTo(quota int64) int64 { return percent(max(0, quota), idlePercent) }

// TrimBytes returns the amount of history that is worth a compaction near the quota.
func TrimBytes(quota int64) int64 { return quota / stepsInQuota }

// Shortened returns the size of the content at which the step Shorten ends.
func Shortened(quota int64) int64 { return percent(quota, shortenedPercent) }

// Overdraft returns the size up to which writes may take a file, if they have waited long and the content fits.
func Overdraft(quota int64) int64 { return percent(min(quota, math.MaxInt64/2), overdraftPercent) }

// percent returns a percentage of n, without an overflow for huge quotas.
func percent(n, percentage int64) int64 { return n/100*percentage + n%100*percentage/100 }
