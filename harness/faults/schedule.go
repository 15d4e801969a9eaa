package faults

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Schedule lists faults that each test suffers, although it has not asked for them. As text, it looks like
// "delete:svc/1:gap,7:late".
type Schedule []ScheduledFault

// ScheduledFault is a fault of one request.
type ScheduledFault struct {
	// Request is the number of the request. The first one after a reset has number 1.
	Request int
	Fault   string
	// At names the request if Request is 0.
	At Moment
}

// Kinds of maintenance that a schedule can do around a request.
const (
	Gap           = "gap"            // the watchers are disconnected, and the history is compacted beyond the request
	Blocked       = verbs.Blocked    // the member is blocked, as etcd is by a defragmentation
	NoSpace       = "nospace"        // NOSPACE is raised
	NoSpaceStored = "nospace-stored" // the write is stored, but answered with NOSPACE; the same as NoSpace unless the cluster is like etcd
	Restored      = "restore"        // the write is undone by a restore that takes the revision back
	LostLeader    = "lost-leader"    // the watchers are disconnected, and another member leads
	Expired       = "expired"        // leases expire, as if their owners had been disconnected
	Full          = "full"           // NOSPACE is raised until clients have compacted, defragmented and disarmed
)

// Traits of a request, which say what maintenance can do to it.
const (
	Grows   = "grows"   // NOSPACE refuses it
	Deletes = "deletes" // it may delete keys
	Watched = "watched" // a client is watching when it arrives
)

// Maintenance lists the kinds of maintenance.
var Maintenance = []string{Gap, NoSpace, Blocked, NoSpaceStored, Restored, LostLeader, Expired, Full}

// Schedulable are the faults that a schedule may contain. A request that hangs is not among them, because it would take
// real time.
var Schedulable = append([]string{verbs.LostAnswer, verbs.Unavailable, verbs.TooManyRequests, verbs.Late, verbs.Compacted}, Maintenance...)

const (
	// scheduledDelay is how late an answer is in a schedule.
	scheduledDelay = 3 * time.Second
	// ScheduledBlock is how long a member is blocked in a schedule.
	ScheduledBlock = 30 * time.Second
	// SparedClient is the name of the client whose requests a schedule ignores. A test checks its results with this
	// client.
	SparedClient = "observer"
)

// ParseSchedule parses the text of a schedule.
func ParseSchedule(text string) (s Schedule, err error) {
	for _, part := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) {
		colon := strings.LastIndex(part, ":")
		request, f := part[:max(colon, 0)], ScheduledFault{Fault: part[colon+1:]}
		valid := false
		if n, err := strconv.Atoi(request); err == nil {
			f.Request, valid = n, n > 0
		} else {
			f.At, valid = parseMoment(request)
		}
		if !valid || !slices.Contains(Schedulable, f.Fault) {
			return nil, fmt.Errorf("%q must be the number of a request, a colon, and one of %s; "+
				"a name such as put:KEY or delete:KEY#2 can replace the number", part, strings.Join(Schedulable, ", "))
		}
		if slices.ContainsFunc(s, func(other ScheduledFault) bool { return other.Request == f.Request && other.At == f.At }) {
			return nil, fmt.Errorf("request %s has two faults; remove one", request)
		}
		s = append(s, f)
	}
	return s, nil
}

// Has reports whether the request with the given number has a fault.
func (s Schedule) Has(request int) bool {
	return slices.ContainsFunc(s, func(f ScheduledFault) bool { return f.Request == request })
}

// Maintains reports whether the schedule does maintenance.
func (s Schedule) Maintains() bool {
	return slices.ContainsFunc(s, func(f ScheduledFault) bool { return slices.Contains(Maintenance, f.Fault) })
}

func (s Schedule) String() string {
	var parts []string
	for _, f := range s {
		if f.Request == 0 {
			parts = append(parts, fmt.Sprintf("%s:%s", f.At, f.Fault))
		} else {
			parts = append(parts, fmt.Sprintf("%d:%s", f.Request, f.Fault))
		}
	}
	return strings.Join(parts, ",")
}

// count counts a request, and returns its number and the faults that name it.
func (i *Injector) count(a Access) (number int, due Schedule) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.requests++
	for _, f := range i.Schedule {
		named := f.At.Matches(a.Op, EscapeKey(a.Key))
		if named {
			i.matches[f.At]++
		}
		if f.Request == i.requests || named && i.matches[f.At] == f.At.Nth {
			due = append(due, f)
		}
	}
	return i.requests, due
}

// scheduled counts a request, and returns its number and the fault that the schedule has for it.
func (i *Injector) scheduled(a Access) (int, Fault) {
	if a.From.Name() == SparedClient {
		return 0, Fault{}
	}
	number, due := i.count(a)
	if i.Requested != nil {
		i.Requested(number, a.Write)
	}
	if i.Noted != nil {
		for trait, has := range map[string]bool{Grows: a.Grows, Deletes: a.deletes, Watched: len(i.streams()) > 0} {
			if has {
				i.Noted(number, trait)
			}
		}
	}
	for _, f := range due {
		if !a.Write && (f.Fault == verbs.LostAnswer || f.Fault == Restored) {
			continue
		}
		i.Traffic.Add(diagnosis.Fact{Kind: diagnosis.Struck, Fault: f.Fault})
		if f.Fault == verbs.Compacted && f.Request != 0 { // the request itself may have another fault
			i.CancelWatchers()
			continue
		}
		if f.Fault != Blocked {
			return number, Fault{Kind: f.Fault, Named: f.Request == 0, by: scheduledDelay}
		}
		i.Timeline.Note(a.Member, "is blocked for %v, as etcd is by a defragmentation", ScheduledBlock)
		i.block(a.Member, blockage{until: time.Now().Add(ScheduledBlock), scheduled: true})
	}
	return number, Fault{}
}
