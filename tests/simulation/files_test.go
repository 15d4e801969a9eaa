package simulation

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The steps in this file damage or replace the files of one member, and then repair it as the manual says.

// loseLog empties the directory of a member, or puts an old copy in its place. The member must refuse to run until it
// is readmitted.
func (r *run) loseLog(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	r.removeLearners()
	if len(r.c.Members()) < 3 {
		return
	}
	old := r.t.TempDir()
	if r.rng.IntN(2) == 0 {
		r.note("the directory of %s is copied, and will return later", m.Name)
		r.kill(m)
		r.must(os.CopyFS(old, os.DirFS(m.DataDir())))
		r.quiet()
		time.Sleep(50 * r.pace.heartbeat) // until it has published how far its log reaches
	}
	r.kill(m)
	r.wipe(m)
	r.must(os.CopyFS(m.DataDir(), os.DirFS(old)))
	r.listMembersIn(m)
	m.Reconfigure(func(c *config.Config) { c.InitialClusterState = config.ClusterExisting })
	m.Run()
	r.c.Wait(m.Name+" to notice that it has lost its log", func() bool { return m.Ended() != nil })
	m.Stop()
	r.load.use(r.without(m)) // it returns as a learner, which refuses requests
	r.repair(m)
	r.load.use(r.c.Members())
}

// loseDatabase deletes the database of a member, or overwrites it. The log stays.
func (r *run) loseDatabase(m *cluster.Member) {
	r.t.Helper()
	r.quiet()
	if len(r.c.Members()) < 3 {
		return
	}
	r.note("%s loses its database", m.Name)
	r.kill(m)
	if r.rng.IntN(2) == 0 {
		r.must(os.Remove(m.DatabaseFile()))
	} else {
		r.must(os.WriteFile(m.DatabaseFile(), bytes.Repeat([]byte("junk"), 8<<10), 0o600))
	}
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
	r.repair(m)
}

// repair runs a member that is off with --rebuild-from-peers until it votes. Then it restarts the member without this
// flag, which could hide the damage of later power cuts.
func (r *run) repair(m *cluster.Member) {
	r.t.Helper()
	r.note("%s starts with --rebuild-from-peers", m.Name)
	m.Reconfigure(func(c *config.Config) { c.RebuildFromPeers = true })
	m.Run()
	m.AwaitReady()
	r.c.Wait(m.Name+" to vote again", m.IsVoter)
	m.Stop()
	m.Reconfigure(func(c *config.Config) { c.RebuildFromPeers = false })
	r.launch(m)
}

// rebuildNow replaces the database of a running member with that of another one.
func (r *run) rebuildNow(m *cluster.Member) {
	if slices.Contains(r.up(), m) {
		r.note("rebuild %s", m.Name)
		s := m.Server()
		r.mayInterrupt(m, "a rebuild", "/snap/", func(ctx context.Context) {
			_, _ = s.Rebuild(ctx, server.RebuildOptions{}) // fails if the power does
		})
	}
}

// spoilCheckpoint gives a member the checkpoint of another one, or inverts a bit in its own. Its start must notice.
func (r *run) spoilCheckpoint(m, other *cluster.Member) {
	r.t.Helper()
	path := func(m *cluster.Member) string {
		return filepath.Join(m.DataDir(), "member", "snap", "index.checkpoint")
	}
	r.kill(m)
	source := oneOf(r.rng, m, other)
	if data, err := os.ReadFile(path(source)); err == nil && len(data) > 0 {
		r.note("%s loses its power, and finds a bad checkpoint from %s", m.Name, source.Name)
		if source == m {
			data[r.rng.IntN(len(data))] ^= 1 << r.rng.IntN(8)
		}
		r.must(os.WriteFile(path(m), data, 0o600))
	}
	r.launch(m)
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
}
