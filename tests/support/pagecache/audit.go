package pagecache

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// audits ask what a power cut would leave, without cutting the power. So a missing sync shows when the mistake is made,
// and not only if a cut happens to hit it. The lock of the Cache guards the fields.
type audits struct {
	report      func(error) // nil if there are no audits
	tears, acks sampler
}

// sampler selects the first occasions for an expensive audit, and ever fewer of the later ones.
type sampler struct{ seen, next int }

func (s *sampler) takes() bool {
	if s.seen++; s.seen < s.next {
		return false
	}
	s.next = s.seen + 1 + s.seen/2
	return true
}

// audited reports whether audits are wanted and the machine has power.
func (c *Cache) audited() bool { return c.audits.report != nil && !c.off.Load() }

// Renaming checks that a file is synced before it gets another name.
func (c *Cache) Renaming(from, to string) {
	if !c.audited() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, err := c.at(from); err == nil { // otherwise, the rename fails
		c.auditSyncedLocked(n, to)
	}
}

// auditReplacedLocked is Renaming for code that renames real files, such as a defragmentation. The next sync of the
// directory shows which names have passed to another file.
func (c *Cache) auditReplacedLocked(dir string, before, after map[string]*inode) {
	if n := after["db"]; c.audited() && n != nil && before["db"] != nil && before["db"] != n {
		c.auditSyncedLocked(n, filepath.Join(dir, "db"))
	}
}

func (c *Cache) auditSyncedLocked(n *inode, name string) {
	if n.isDir() || n.clean {
		return
	}
	now, err := n.read()
	if err == nil && !bytes.Equal(bytes.TrimRight(now.data, "\x00"), bytes.TrimRight(n.synced.data, "\x00")) {
		err = fmt.Errorf("%s gets its name before it is synced", c.relative(name))
	}
	if err != nil {
		c.audits.report(err)
	}
}

// auditTearLocked checks that the log can be read if a sync of n loses some of the pages in part.
func (c *Cache) auditTearLocked(n *inode, changed machine.Span, part content) {
	if !c.audited() || changed == machine.WholeFile || changed.From/pageBytes >= (changed.To-1)/pageBytes {
		return
	}
	if !slices.Contains(slices.Collect(maps.Values(c.segmentsLocked())), n) || !c.audits.tears.takes() {
		return
	}
	written := content{slices.Clone(n.synced.data), n.synced.size}
	written.update(changed, part)
	if _, err := c.loadLogLocked(n, mix(n.synced, written, rand.New(c.cut.seeds))); err != nil {
		c.audits.report(fmt.Errorf("a power cut during this sync could leave a log that cannot be read: %w", err))
	}
}

// Sending checks that votes and entries are on the disk when the member tells others about them.
func (c *Cache) Sending(messages []*raftpb.Message) {
	if !c.audited() {
		return
	}
	for _, m := range messages {
		if !m.GetReject() && (votesFor(m) != raft.None || m.GetType() == raftpb.MsgAppResp) {
			if err := c.checkPromise(m); err != nil {
				c.audits.report(err)
			}
		}
	}
}

// votesFor returns the member for which the sender of a message has voted, or 0 if the message does not say so. A
// candidate has voted for itself.
func votesFor(m *raftpb.Message) uint64 {
	switch m.GetType() {
	case raftpb.MsgVote:
		return m.GetFrom()
	case raftpb.MsgVoteResp:
		return m.GetTo()
	}
	return raft.None
}

func (c *Cache) checkPromise(m *raftpb.Message) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	isVote := votesFor(m) != raft.None
	if !c.audited() || !isVote && !c.audits.acks.takes() {
		return nil
	}
	log, err := c.loadLogLocked(nil, content{})
	if err != nil {
		return fmt.Errorf("the synced log cannot be read: %w", err)
	}
	state, last := log.HardState, log.Snapshot.GetIndex()+uint64(len(log.Entries))
	switch {
	case state.GetTerm() > m.GetTerm(): // the promise no longer binds the member
	case isVote && (state.GetTerm() < m.GetTerm() || state.GetVote() != votesFor(m)):
		return fmt.Errorf("it votes for %x in term %d, but its disk has %v", votesFor(m), m.GetTerm(), state)
	case !isVote && last < m.GetIndex():
		return fmt.Errorf("it acknowledges entry %d, but the log on its disk ends at %d", m.GetIndex(), last)
	}
	return nil
}

// segmentsLocked returns the files of the log whose names are durable.
func (c *Cache) segmentsLocked() map[string]*inode {
	member := c.root.entries["member"]
	if member == nil || member.entries["wal"] == nil {
		return nil
	}
	segments := maps.Clone(member.entries["wal"].entries)
	maps.DeleteFunc(segments, func(name string, _ *inode) bool { return filepath.Ext(name) != ".wal" })
	return segments
}

// loadLogLocked reads the synced log. If torn is not nil, this file has the content left instead.
func (c *Cache) loadLogLocked(torn *inode, left content) (*wal.Recovered, error) {
	image := testfs.NewMem()
	if err := image.MkdirAll("/wal", 0o700); err != nil {
		return nil, err
	}
	for name, n := range c.segmentsLocked() {
		has := n.synced
		if n == torn {
			has = left
		}
		f, err := image.Create("/wal/" + name)
		if err != nil {
			return nil, err
		}
		_, err = f.Write(has.data)
		if err := errors.Join(err, f.Truncate(has.size), f.Close()); err != nil {
			return nil, err
		}
	}
	return wal.Load(image, "/wal")
}
