package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// finish ends all faults, compares the members' histories, stops the members, and checks their files and goroutines.
func (c *Cluster) finish() {
	c.t.Helper()
	logs := "" // from before the shutdown, which logs a lot
	for _, m := range c.members {
		logs += m.log.describe(m.Name)
	}
	defer func() {
		if c.t.Failed() && logs != "" {
			c.t.Logf("cluster: the test has failed\n%s", logs)
		}
	}()
	for _, m := range c.members {
		m.EmptyDisk()
		m.SlowDisk(0)
		m.EndStalls()
		if m.machine.Paused() {
			m.machine.Resume()
		}
	}
	c.Heal()
	if !c.t.Failed() {
		c.checkHashes()
		c.checkMaintenance()
	}
	for _, m := range c.members {
		m.control.EndProgram()
		s := m.Server()
		if s == nil {
			continue
		}
		if err := m.core.Stop(); err != nil {
			c.t.Errorf("cluster: stopping %s: %v", m.Name, err)
		}
		if err := s.Err(); err != nil && !m.damaged && !c.t.Failed() {
			c.t.Errorf("cluster: %s had stopped unexpectedly: %v", m.Name, err)
		}
	}
	if !c.t.Failed() {
		for _, m := range c.members {
			m.checkFiles()
		}
	}
	c.checkGoroutines()
}

// CheckHashes compares the histories of the running members by HashKV.
//
// If a majority of the voters is running, CheckHashes first waits until all members have applied the same entries and
// compacted at the same revision. Without a majority, that may never happen. CheckHashes then fails the test only if
// the histories differ although all members have applied the same entries and compacted at the same revision.
// The test also fails if fewer than two of several members are running and undamaged, since nothing can be compared.
func (c *Cluster) CheckHashes() {
	c.t.Helper()
	if n := c.checkHashes(); n < min(2, len(c.members)) {
		c.t.Fatalf("cluster: CheckHashes has nothing to compare: %d of %d members are running and undamaged; "+
			"call Restart or Repaired first", n, len(c.members))
	}
}

// checkHashes returns the number of members that it has compared.
func (c *Cluster) checkHashes() int {
	c.t.Helper()
	var members []*Member
	voters, up := 0, 0
	for _, m := range c.members {
		if !m.learner {
			voters++
		}
		if !m.Running() || m.damaged || m.machine.Ended() {
			continue
		}
		if !m.learner {
			up++
		}
		members = append(members, m)
	}
	quorum := up >= voters/2+1
	var report string
	equal := c.eventually(c.options.patience, func() bool {
		var comparable bool
		report, comparable = c.compare(members)
		return report == "" && (comparable || !quorum) || !quorum && !comparable
	})
	if !equal {
		c.t.Errorf("cluster: the members' histories differ:\n%s%s", report, c.describe())
	}
	return len(members)
}

// compare hashes each member's history up to the highest revision that all members have. Members that have compacted at
// the same revision must have the same hash. If their hashes differ, compare returns a report that lists them.
// comparable is true if all members have applied the same entries and compacted at the same revision.
func (c *Cluster) compare(members []*Member) (report string, comparable bool) {
	if len(members) == 0 {
		return "", true
	}
	lowest, applied := members[0].Server().Revision(), members[0].Server().Applied()
	comparable = true
	for _, m := range members {
		lowest = min(lowest, m.Server().Revision())
		comparable = comparable && m.Server().Applied() == applied
	}
	byFloor := map[int64]map[uint32][]string{}
	for _, m := range members {
		ctx, cancel := c.context()
		h, err := m.Server().HashKV(ctx, lowest)
		cancel()
		if err != nil {
			return fmt.Sprintf("  HashKV of %s at revision %d: %v\n", m.Name, lowest, err), false
		}
		if byFloor[h.CompactRevision] == nil {
			byFloor[h.CompactRevision] = map[uint32][]string{}
		}
		byFloor[h.CompactRevision][h.Hash] = append(byFloor[h.CompactRevision][h.Hash], m.Name)
	}
	for floor, hashes := range byFloor {
		if len(hashes) == 1 {
			continue
		}
		for hash, names := range hashes {
			report += fmt.Sprintf("  HashKV %08x of revisions up to %d, compacted at %d: %s\n", hash, lowest, floor, strings.Join(names, ", "))
		}
	}
	return report, comparable && len(byFloor) == 1
}

// checkFiles checks the database and the log of a stopped member.
func (m *Member) checkFiles() {
	m.cluster.t.Helper()
	if _, err := os.Stat(m.machine.Dir); m.damaged || errors.Is(err, fs.ErrNotExist) {
		return // damaged by the test, or never started
	}
	problems, err := backend.Check(context.Background(), m.DatabaseFile())
	if err != nil {
		m.cluster.t.Errorf("cluster: checking the database of %s: %v", m.Name, err)
	}
	for _, p := range problems {
		m.cluster.t.Errorf("cluster: database of %s: %s", m.Name, p)
	}
	if _, err := wal.Load(vfs.OS{}, filepath.Join(m.machine.Dir, "member", "wal")); err != nil {
		m.cluster.t.Errorf("cluster: log of %s: %v", m.Name, err)
	}
}

// goroutineLabel marks every goroutine that the members and clients of a cluster start. The value of the label is the
// ID of the cluster, because tests with other clusters may run in parallel.
const goroutineLabel = "upkeep-cluster"

func (c *Cluster) labelled(do func()) {
	pprof.Do(context.Background(), pprof.Labels(goroutineLabel, c.id), func(context.Context) { do() })
}

// checkGoroutines fails the test if goroutines of the cluster are still running. In a bubble, package synctest does
// this.
func (c *Cluster) checkGoroutines() {
	c.t.Helper()
	if c.virtual {
		return
	}
	if !c.eventually(5*time.Second, func() bool { return c.leaked() == "" }) {
		c.t.Errorf("cluster: goroutines are still running after every member has stopped:\n%s", c.leaked())
	}
}

// leaked returns the stacks of the cluster's goroutines.
func (c *Cluster) leaked() string {
	var all bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&all, 1); err != nil {
		return err.Error()
	}
	mark := fmt.Sprintf("%q:%q", goroutineLabel, c.id)
	var own []string
	for stack := range strings.SplitSeq(all.String(), "\n\n") {
		if strings.Contains(stack, mark) {
			own = append(own, stack)
		}
	}
	return strings.Join(own, "\n\n")
}
