package engine

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// chronicle contains the state that is needed to find elections and expired leases in the events of the members.
type chronicle struct {
	mu      sync.Mutex
	members map[int]*memberChronicle

	// emptied is the revision at which the last reset has compacted the history.
	emptied atomic.Int64
	// membersTouched is set once a command of the test has named a member. Only the holder of the cluster's turn may use it.
	membersTouched bool
}

type memberChronicle struct {
	role string
	// revokes are the revocations in the member's log that it has not applied yet.
	revokes []revocation
}

type revocation struct {
	index uint64
	lease int64
}

// chronicleEvent adds an event of a member to the timeline, if it matters to a test.
func (c *Cluster) chronicleEvent(number int, e raftnode.Event) {
	c.chronicle.mu.Lock()
	defer c.chronicle.mu.Unlock()
	if e.Kind == raftnode.Started {
		c.chronicle.members[number] = &memberChronicle{}
	}
	m := c.chronicle.members[number]
	if m == nil {
		return
	}
	switch e.Kind {
	case raftnode.Stood:
		switch role := e.Standing.Role; {
		case role == m.role:
		case role == "leader":
			c.timeline.note(nameOf(number), "leads, in term %d", e.Standing.Term)
		case role == "candidate":
			c.timeline.note(nameOf(number), "starts an election")
		case m.role == "leader":
			c.timeline.note(nameOf(number), "no longer leads")
		}
		m.role = e.Standing.Role
	case raftnode.Replaced, raftnode.Appended:
		m.revokes = slices.DeleteFunc(m.revokes, func(r revocation) bool {
			return e.Kind == raftnode.Replaced || r.index >= e.Entries[0].GetIndex()
		})
		for _, entry := range e.Entries {
			if raftnode.ChangesMembership(entry) {
				continue
			}
			commands, _ := raftnode.Commands(entry) // an entry that cannot be decoded revokes nothing
			for _, command := range commands {
				if command.LeaseRevoke != nil {
					m.revokes = append(m.revokes, revocation{entry.GetIndex(), command.LeaseRevoke.ID})
				}
			}
		}
	case raftnode.Applied:
		for ; len(m.revokes) > 0 && m.revokes[0].index <= e.Index; m.revokes = m.revokes[1:] {
			c.revoked(m.revokes[0].lease)
		}
	}
}

// revoked records that the revocation of a lease was applied. Only the first call for a lease has an effect.
func (c *Cluster) revoked(lease int64) {
	g := c.ledger.remove(lease)
	if g == nil {
		return
	}
	if g.revoker != nil {
		c.changes.revoked(lease, g.revoker.name)
		return
	}
	name := g.owner.name
	if g.owner.isShared() {
		name = "its client"
	}
	reason := name + " stopped renewing it"
	switch {
	case g.owner.crashed.Load() || c.leases.isAbandoned(lease):
		reason = name + " crashed"
	case g.owner.disconnected.Load():
		reason = name + " was disconnected"
	case g.owner.isolated.Load():
		reason = name + " was isolated"
	case !g.renewed:
		reason = name + " never renewed it"
	case c.settings.StrictLeases:
		reason = name + " did not renew it in time (--strict-leases)"
	}
	c.changes.expired(lease, reason)
}

// unlisted are the commands that the timeline does not show, because they change nothing or begin a new timeline.
var unlisted = []string{"status", "timeline", "client", "check", "reset"}

// chronicleCommand runs a command, and adds it to the timeline.
func (c *Cluster) chronicleCommand(command verbs.Command, run func() (string, error)) (string, error) {
	if slices.Contains(unlisted, command.Verb) {
		return run()
	}
	c.chronicle.membersTouched = c.chronicle.membersTouched || command.Member != 0
	answered := c.timeline.ask(byTest, command.String())
	said, err := run()
	c.changes.testContinues()
	switch {
	case err != nil:
		answered("error: " + err.Error())
	case command.Verb == "advance":
		answered("") // the next line shows the time
	default:
		first, _, _ := strings.Cut(said, "\n")
		answered(first)
	}
	return said, err
}

// beginTest begins a new timeline, and a new recording if failures are recorded.
func (c *Cluster) beginTest(ctx context.Context) {
	if c.virtual && !c.settings.BeginAtOnce {
		// A test begins with a heartbeat, so that an election takes at least the election timeout.
		time.Sleep(heartbeat - time.Since(c.founded)%heartbeat)
	}
	c.timeline.clear()
	c.changes.clear()
	c.injector.heal()
	c.requests.Store(0)
	c.chronicle.membersTouched = false
	if len(c.settings.Schedule) > 0 {
		c.timeline.note(byCluster, "the schedule of faults is %s", c.settings.Schedule)
	}
	if c.settings.RecordDir != "" {
		c.recording.Restart()
	}
	for _, m := range c.status(ctx).Members {
		if m.Role == "leader" {
			c.timeline.note(m.Name, "leads")
		}
	}
}

func (c *Cluster) showTimeline(_ context.Context, command verbs.Command) (string, error) {
	text := c.timeline.text()
	if c.settings.RecordDir == "" {
		return text, nil
	}
	path, err := c.savePage(cmp.Or(command.Name, "recording"))
	if err != nil {
		return text + "\nThe recording was not saved: " + err.Error(), nil // the timeline is still useful
	}
	return text + "\nThe recording is in " + path, nil
}
