package advice

import (
	"cmp"
	"math"
	"time"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// Situation describes the member that has the least room. All members have the same content, so its remedy also helps
// the others. Sizes are in bytes.
type Situation struct {
	Name string
	room.Member
	Account             *schedulepb.Account
	Revision, Compacted int64
	// Rate is that of the recent writes, per second. It is 0 if it is unknown, as it is after a restart.
	Rate float64
	// MoreData and MoreHistory are the growth that a forecast expects until the file is full.
	MoreData, MoreHistory int64

	Policy    *schedulepb.Policy // the one in force
	Retention autocompact.Retention
	Limits
}

// AtLimit returns a situation in which a smaller disk takes the place of the quota, and no setting can raise it.
func (s Situation) AtLimit() Situation {
	if s.OnDisk() {
		s.Quota, s.MostQuota, s.MinRetention = s.Disk, 0, 0
	}
	return s
}

// LimitText names the limit of the file.
func (s Situation) LimitText() string {
	if s.OnDisk() {
		return "the " + bytesize.Text(s.Disk) + " that its disk holds"
	}
	return "its quota of " + bytesize.Text(s.Quota)
}

// Limits are the bounds that the members put on a new quota or retention.
type Limits struct {
	// OnlyFlags reports whether a member ignores the policy, so that a change needs restarts.
	OnlyFlags    bool
	MostQuota    int64
	MinRetention time.Duration // --upkeep-min-retention
}

// LimitsOf returns the limits of those members that have answered. While the log must be plain, there is no policy.
func LimitsOf(plainLog bool, members ...*schedulepb.Figures) Limits {
	l := Limits{OnlyFlags: plainLog, MostQuota: math.MaxInt64}
	mapped := l.MostQuota
	for _, f := range members {
		if f.File == 0 {
			continue
		}
		l.OnlyFlags = l.OnlyFlags || room.IgnoresPolicy(f)
		l.MinRetention = max(l.MinRetention, time.Duration(f.Settings.GetMinRetention()))
		mapped = min(mapped, f.Settings.GetMostQuota())
		disk := f.File - f.DiskNeeds.GetHoles() + room.FreeOf(f)
		l.MostQuota = min(l.MostQuota, disk/2) // the other half is for a defragmentation
	}
	if !l.OnlyFlags { // a restart makes a new memory map
		l.MostQuota = min(l.MostQuota, mapped)
	}
	return l
}

// Alarm is a Situation in which writes are refused.
type Alarm struct {
	Situation
	// Expired is the revision at which a recovery compacts, or 0 if it does not.
	Expired int64
	// FitsIn is the time until enough history has expired for a recovery, or 0 if waiting does not help.
	FitsIn time.Duration
	// EnoughRetentions are those of UsualRetentions by which enough history would have expired already.
	EnoughRetentions []time.Duration
	// Obstacle is the reason why a recovery cannot start, or "".
	Obstacle string
	// Stalled reports whether full disks keep a quorum from committing. A compaction would wait for these commits.
	Stalled bool

	MemberDown, Paused, PlainLog bool
}

// Worst returns the index of the member that needs advice most, or of the first one among equals.
func Worst(c room.Cluster) (worst int) {
	verdicts := room.Decide(c)
	// Free space changes all the time. Unless it is short, it must not make two texts name different members.
	disk := func(i int) int64 {
		if m := c.Members[i]; !m.DiskHolds(m.Packed[room.Defragment]) {
			return m.DiskFree
		}
		return math.MaxInt64
	}
	for i, v := range verdicts {
		w := verdicts[worst]
		lessDisk := cmp.Compare(disk(worst), disk(i))
		if cmp.Or(int(v.State-w.State), cmp.Compare(w.Goal, v.Goal), int(v.Step-w.Step), lessDisk) > 0 {
			worst = i
		}
	}
	return worst
}

func (a Alarm) verdict() room.Verdict {
	return room.Decide(room.Cluster{Members: []room.Member{a.Member}, Recovering: true})[0]
}

// rate returns the rate at which writes may add history, or 0 if it is unknown. Leases add none.
func (s Situation) rate() float64 {
	if largest, _ := s.largestContent(); largest == leases {
		return 0
	}
	return s.Rate
}

// shortens reports whether automatic recovery may shorten the retention.
func (s Situation) shortens() bool {
	return s.MinRetention > 0 && s.MinRetention < s.Retention.Period && !s.OnlyFlags
}

func (s Situation) recovers() bool { return s.Policy.GetRecover().GetAutoRecoverNospace() }

// data, retained and expired divide a defragmented file into three parts. The data includes the leases.
func (s Situation) data() int64     { return s.Packed[room.DeleteKeys] }
func (s Situation) retained() int64 { return s.Packed[room.Compact] - s.data() }
func (s Situation) expired() int64  { return s.Packed[room.Defragment] - s.Packed[room.Compact] }
