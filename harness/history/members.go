package history

import (
	"regexp"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// Members finds elections, ended leases and applied writes in the events and the logs of the members.
type Members struct {
	Timeline *Timeline
	// Revoked is called whenever a member has applied the revocation of a lease.
	Revoked func(lease int64)

	mu     sync.Mutex
	byName map[string]*memberChronicle
}

// Forget forgets the role of a member that has ended.
func (c *Members) Forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, name)
}

func (c *Members) setLocked(name string, m *memberChronicle) {
	if c.byName == nil {
		c.byName = map[string]*memberChronicle{}
	}
	c.byName[name] = m
}

type memberChronicle struct {
	role string
	// pending are the commands of interest in the member's log that it has not applied yet.
	pending []pendingCommand
}

type pendingCommand struct {
	index   uint64
	applied func()
}

// Event adds an event of a member to the timeline, if it matters to a test.
func (c *Members) Event(name string, e raftnode.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Kind == raftnode.Started {
		c.setLocked(name, &memberChronicle{})
	}
	m := c.byName[name]
	if m == nil {
		return
	}
	switch e.Kind {
	case raftnode.Stood:
		switch role := e.Standing.Role; {
		case role == m.role:
		case role == "leader":
			c.Timeline.Note(name, "leads, in term %d", e.Standing.Term)
			c.Timeline.News.elected(name, e.Standing.Term)
		case role == "candidate":
			c.Timeline.Note(name, "starts an election")
		case m.role == "leader":
			c.Timeline.Note(name, "no longer leads")
			c.Timeline.News.resigned(name)
		}
		m.role = e.Standing.Role
	case raftnode.Proposed:
		for _, command := range commandsOf(e.Entries[0]) {
			c.Timeline.noteProposal(name, command)
		}
	case raftnode.Replaced, raftnode.Appended:
		m.pending = slices.DeleteFunc(m.pending, func(p pendingCommand) bool {
			return e.Kind == raftnode.Replaced || p.index >= e.Entries[0].GetIndex()
		})
		for _, entry := range e.Entries {
			for _, command := range commandsOf(entry) {
				if applied := c.whenApplied(command); applied != nil {
					m.pending = append(m.pending, pendingCommand{entry.GetIndex(), applied})
				}
			}
		}
	case raftnode.Applied:
		for ; len(m.pending) > 0 && m.pending[0].index <= e.Index; m.pending = m.pending[1:] {
			m.pending[0].applied()
		}
	}
}

func commandsOf(entry *raftpb.Entry) []*pb.InternalRaftRequest {
	if raftnode.ChangesMembership(entry) {
		return nil
	}
	commands, _ := raftnode.Commands(entry) // an entry that cannot be decoded has no effect
	return commands
}

// whenApplied returns the function to call once a command is applied, or nil if the command is of no interest.
func (c *Members) whenApplied(command *pb.InternalRaftRequest) func() {
	id := command.GetHeader().GetID()
	switch revoke := command.LeaseRevoke; {
	case revoke != nil:
		return func() { c.Revoked(revoke.ID) }
	case c.Timeline.follows(id):
		return func() { c.Timeline.noteApplied(id) }
	}
	return nil
}

// leaderChange matches the lines in which raft names its own ID, the ID of the new leader if there is one, and the
// term.
var leaderChange = regexp.MustCompile(`raft\.node: (\w+) (?:(?:elected leader|changed leader from \w+ to) (\w+)|lost leader \w+) at term (\d+)`)

// Printed takes a line of a member's log, and adds it to the timeline if it matters to a test.
func (c *Members) Printed(name string, line string) {
	c.Timeline.Logged(name, line)
	found := leaderChange.FindStringSubmatch(line)
	if found == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &memberChronicle{}
	if last := c.byName[name]; found[1] == found[2] {
		m.role = "leader"
		c.Timeline.Note(name, "leads, in term %s", found[3])
		c.Timeline.News.elected(name, found[3])
	} else if last != nil && last.role == "leader" {
		c.Timeline.Note(name, "no longer leads")
		c.Timeline.News.resigned(name)
	}
	c.setLocked(name, m)
}
