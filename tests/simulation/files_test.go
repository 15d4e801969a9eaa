package simulation

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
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
	if len(r.c.Members()) == 2 {
		return
	}
	r.note("%s loses its database", m.Name)
	r.suspects.harm(m)
	defer r.suspects.harmed.Clear()
	r.kill(m)
	if len(r.c.Members()) == 1 {
		r.startFromLog(m)
		return
	}
	if r.rng.IntN(2) == 0 {
		r.must(os.Remove(m.DatabaseFile()))
	} else {
		r.must(os.WriteFile(m.DatabaseFile(), bytes.Repeat([]byte("junk"), 8<<10), 0o600))
	}
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
	r.repair(m)
}

// startFromLog starts the only member without its database. If it refuses, it gets the database back. Otherwise, the
// history shows whether its log was enough.
func (r *run) startFromLog(m *cluster.Member) {
	r.t.Helper()
	away := filepath.Join(r.t.TempDir(), "db")
	r.must(os.Rename(m.DatabaseFile(), away))
	if err := m.TryStart(); err == nil {
		delete(r.off, m)
		return
	}
	r.must(os.Rename(away, m.DatabaseFile()))
	r.launch(m)
}

// loseSector zeroes a sector of the log that was synced some time ago. This must not pass for a torn end, because
// a start would then drop acknowledged entries. The member gets the sector back before it starts.
func (r *run) loseSector(m *cluster.Member) {
	r.t.Helper()
	const sector = 512
	r.quiet()
	path := slices.Max(m.LogFiles())
	data, err := os.ReadFile(path)
	if err != nil {
		return // the file was just released
	}
	written := len(bytes.TrimRight(data, "\x00"))
	for range 3 { // later syncs leave the proof of earlier ones
		r.takesWrites(m)
		r.quiet()
	}
	r.kill(m)
	defer r.launch(m)
	if data, err = os.ReadFile(path); err != nil || written < sector {
		return
	}
	at := r.rng.IntN(written/sector) * sector
	r.note("%s loses its power, and the sector at %d of its log", m.Name, at)
	whole, err := wal.Load(vfs.OS{}, filepath.Dir(path))
	r.must(err)
	r.must(os.WriteFile(path, slices.Concat(data[:at], make([]byte, sector), data[at+sector:]), 0o600))
	if left, err := wal.Load(vfs.OS{}, filepath.Dir(path)); err == nil && lastIndex(left) < lastIndex(whole) {
		r.t.Errorf("the log of %s silently ends at %d instead of %d", m.Name, lastIndex(left), lastIndex(whole))
	}
	r.must(os.WriteFile(path, data, 0o600))
}

func lastIndex(log *wal.Recovered) uint64 { return log.Snapshot.GetIndex() + uint64(len(log.Entries)) }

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
			_, _ = s.Rebuild(ctx, repair.Options{}) // fails if the power does
		})
	}
}

func checkpointFile(m *cluster.Member) string {
	return filepath.Join(m.DataDir(), "member", "snap", "index.checkpoint")
}

// spoilCheckpoint gives a member the checkpoint of another one, or inverts a bit in its own. Its start must notice.
func (r *run) spoilCheckpoint(m, other *cluster.Member) {
	r.t.Helper()
	r.kill(m)
	source := oneOf(r.rng, m, other)
	_, noFolder := os.Stat(filepath.Dir(checkpointFile(m))) // a member that has not joined yet has no files
	if data, err := os.ReadFile(checkpointFile(source)); err == nil && len(data) > 0 && noFolder == nil {
		r.note("%s loses its power, and finds a bad checkpoint from %s", m.Name, source.Name)
		if source == m {
			data[r.rng.IntN(len(data))] ^= 1 << r.rng.IntN(8)
		}
		r.must(os.WriteFile(checkpointFile(m), data, 0o600))
	}
	r.launch(m)
	time.Sleep(r.upTo(30 * r.pace.heartbeat))
}
