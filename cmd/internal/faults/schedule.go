package faults

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// Schedule lists faults that each test suffers, although it has not asked for them. As text, it looks like
// "3:lost-answer,7:late".
type Schedule []ScheduledFault

// ScheduledFault is a fault of one request.
type ScheduledFault struct {
	// Request is the number of the request. The first one after a reset has number 1.
	Request int
	Fault   string
}

// Kinds of maintenance that a schedule can do around a request.
const (
	Gap           = "gap"            // the watchers are disconnected, and the history is compacted beyond the request
	Blocked       = "blocked"        // the member is blocked, as etcd is by a defragmentation
	NoSpace       = "nospace"        // NOSPACE is raised
	NoSpaceStored = "nospace-stored" // the write is stored, but answered with NOSPACE; the same as NoSpace unless the cluster is like etcd
	Restored      = "restore"        // the write is undone by a restore that takes the revision back
)

// Traits of a request, which say what maintenance can do to it.
const (
	Grows   = "grows"   // NOSPACE refuses it
	Deletes = "deletes" // it may delete keys
	Watched = "watched" // a client is watching when it arrives
)

// Maintenance lists the kinds of maintenance.
var Maintenance = []string{Gap, NoSpace, Blocked, NoSpaceStored, Restored}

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
		number, kind, _ := strings.Cut(part, ":")
		n, err := strconv.Atoi(number)
		if err != nil || n < 1 || !slices.Contains(Schedulable, kind) {
			return nil, fmt.Errorf("%q must be the number of a request, a colon, and one of %s", part, strings.Join(Schedulable, ", "))
		}
		if s.Has(n) {
			return nil, fmt.Errorf("request %d has two faults; remove one", n)
		}
		s = append(s, ScheduledFault{n, kind})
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
		parts = append(parts, fmt.Sprintf("%d:%s", f.Request, f.Fault))
	}
	return strings.Join(parts, ",")
}

// scheduled counts a request, and returns the fault that the schedule has for it.
func (i *Injector) scheduled(a Access) Fault {
	if a.From.Name() == SparedClient {
		return Fault{}
	}
	number := int(i.requests.Add(1))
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
	for _, f := range i.Schedule {
		switch {
		case f.Request != number, f.Fault == verbs.LostAnswer && !a.Write:
		case f.Fault == verbs.Compacted:
			i.cancelWatchers(func(Access) bool { return true })
		case f.Fault == Blocked:
			i.Timeline.Note(a.Member, "is blocked for %v, as etcd is by a defragmentation", ScheduledBlock)
			i.block(a.Member, blockage{until: time.Now().Add(ScheduledBlock), scheduled: true})
		default:
			return Fault{Kind: f.Fault, by: scheduledDelay}
		}
	}
	return Fault{}
}
