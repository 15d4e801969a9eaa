package backups

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// recovery is a cluster that returns to the state in which the key k has the value "saved".
type recovery struct {
	*testing.T
	c          *cluster.Cluster
	repository string
	snapshot   string // of the saved state
	oldCopy    string // of the first member's directory, with the saved state
}

// wayBack is a way to return to an earlier state.
type wayBack struct {
	// prepare runs before the writes that are lost. It may be nil.
	prepare func(*recovery)
	// recover returns the file that keeps what was replaced, and the value that k has in it.
	recover func(*recovery) (file, value string)
}

var waysBack = map[string]wayBack{
	"forcing":         {prepare: (*recovery).letFirstLag, recover: (*recovery).forceFirst},
	"old copy":        {recover: (*recovery).forceOldCopy},
	"offline restore": {recover: (*recovery).restoreOffline},
	"online restore":  {recover: (*recovery).restoreOnline},
	"found-from":      {recover: (*recovery).foundFrom},
}

// TestEveryWayBackKeepsThePromise takes each way back twice in a row, and checks the promise after each time.
func TestEveryWayBackKeepsThePromise(t *testing.T) {
	for name, way := range waysBack {
		for _, members := range []int{1, 3} {
			t.Run(fmt.Sprint(name, ",members=", members), func(t *testing.T) {
				t.Parallel()
				virtual.Test(t, func(t *testing.T) {
					r := startRecovery(t, members)
					r.takeAndCheck(way)
					r.takeAndCheck(way)
				})
			})
		}
	}
}

// The revision of the snapshot follows from the clock. A fixed bump would overtake the clock, and so give both restores
// the same revisions.
func TestSnapshotOfARecoveredClusterIsRestoredTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := startRecovery(t, 3)
		r.takeAndCheck(waysBack["online restore"])
		r.c.Leader().Snapshot(r.snapshot)
		r.takeAndCheck(waysBack["offline restore"])
		r.takeAndCheck(waysBack["offline restore"])
	})
}

func useRealisticDate() { time.Sleep(time.Until(time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC))) }

func startRecovery(t *testing.T, members int) *recovery {
	useRealisticDate()
	r := &recovery{T: t, repository: t.TempDir(), oldCopy: t.TempDir()}
	r.snapshot = filepath.Join(t.TempDir(), "snapshot")
	r.c = cluster.Start(t, cluster.Members(members), cluster.Joined(), backupsTo(r.repository))
	r.c.Put("k", "saved")
	takeFull(r.c)
	r.c.WaitApplied()
	first := r.c.Member(0)
	first.Snapshot(r.snapshot)
	first.Stop()
	check(t, os.CopyFS(r.oldCopy, os.DirFS(first.DataDir())))
	first.Restart()
	return r
}

// takeAndCheck loses some writes in a recovery, and checks the promise.
func (r *recovery) takeAndCheck(way wayBack) {
	saved := r.c.Put("k", "saved")
	if way.prepare != nil {
		way.prepare(r)
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Hour)
	defer cancel()
	watch, seen := r.c.NewClient().Watch(ctx, "k", clientv3.WithRev(saved+1)), int64(0)
	for range 5 {
		r.c.Put("k", "lost")
		seen = (<-watch).Events[0].Kv.ModRevision
	}
	takeFull(r.c)

	file, replaced := way.recover(r)
	r.c.WaitFor(time.Hour, "all members to vote", r.allVote)

	if rev := r.c.Put("other", "v"); rev <= seen {
		r.Errorf("revision %d is used again; a client has seen %d", rev, seen)
	}
	if resp := <-watch; !errors.Is(resp.Err(), rpctypes.ErrCompacted) {
		r.Errorf("the client that has watched throughout gets %+v", resp)
	}
	r.checkSameData()
	if got := valueIn(r.T, file); got != replaced {
		r.Errorf("%s has the value %q, want %q", file, got, replaced)
	}
	r.checkNotBehindBackups()
}

func (r *recovery) allVote() bool {
	for _, m := range r.c.Members() {
		if !m.Running() || !m.IsVoter() {
			return false
		}
	}
	return true
}

func (r *recovery) checkSameData() {
	r.c.CheckHashes()
	want, _ := r.c.Get("k")
	if want != "saved" && len(r.c.Members()) > 1 { // a lone member that is forced has missed nothing
		r.Errorf("the cluster has the value %q", want)
	}
	for _, m := range r.c.Members() {
		resp, err := m.Client().Get(r.Context(), "k", clientv3.WithSerializable())
		if err != nil || len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != want {
			r.Errorf("%s has %v, %v; want %q", m.Name, resp, err, want)
		}
	}
}

// checkNotBehindBackups takes a backup of the recovered cluster. Then all members start without their volumes, and with
// old copies of them. They must not serve until the current volumes return.
func (r *recovery) checkNotBehindBackups() {
	takeFull(r.c)
	old := r.moveAllAway()
	r.mustNotServe("without data")
	r.mount(old)
	r.startAll()
	r.c.Put("other", "v")
	takeFull(r.c)
	current := r.moveAllAway()
	r.mount(old)
	r.mustNotServe("from an old copy")
	r.mount(current)
	r.startAll()
}

func (r *recovery) mustNotServe(how string) {
	for _, m := range r.c.Members() {
		m.Run()
	}
	time.Sleep(time.Minute)
	for _, m := range r.c.Members() {
		if s := m.Server(); s != nil && routine.Closed(s.Ready()) {
			r.Fatalf("%s serves %s beside its backups", m.Name, how)
		}
		m.Kill()
	}
}

func (r *recovery) mount(volumes []string) {
	for i, m := range r.c.Members() {
		replaceDir(r.T, m, volumes[i])
	}
}

// letFirstLag keeps the next writes from the first member, if there are others.
func (r *recovery) letFirstLag() {
	if r.c.WaitApplied(); len(r.c.Members()) > 1 {
		r.c.Member(0).Kill()
		r.c.Leader()
	}
}

func (r *recovery) forceFirst() (file, value string) {
	first, value := r.c.Member(0), "saved"
	if first.Running() {
		value = "lost"
	}
	volumes := r.moveAllAway()
	replaceDir(r.T, first, volumes[0])
	return r.force(first), value
}

func (r *recovery) forceOldCopy() (file, value string) {
	first := r.c.Member(0)
	r.moveAllAway()
	replaceDir(r.T, first, r.oldCopy)
	return r.force(first), "saved"
}

// force forces a member, lets the others join it, and returns its safety snapshot.
func (r *recovery) force(m *cluster.Member) string {
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = true })
	m.Run()
	m.AwaitReady()
	m.Stop()
	m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = false })
	r.startAll()
	saved := safetySnapshots(r.T, m)
	return saved[len(saved)-1]
}

func (r *recovery) restoreOnline() (file, value string) {
	leader := r.c.Leader()
	r.c.Restore(r.snapshot)
	saved := safetySnapshots(r.T, leader)
	return saved[len(saved)-1], "lost"
}

func (r *recovery) restoreOffline() (file, value string) {
	o := snapshot.RestoreOptions{
		SnapshotPath: r.snapshot, InitialCluster: config.FormatInitialCluster(cluster.Founders(len(r.c.Members()))),
		InitialClusterToken: time.Now().String(), BumpRevision: snapshot.DefaultBump, MarkCompacted: true,
	}
	restore := func(m *cluster.Member) error {
		time.Sleep(time.Second)
		o.Name, o.DataDir, o.InitialAdvertisePeerURLs, o.BumpAt = m.Name, m.DataDir(), []string{m.PeerURL()}, time.Now()
		_, err := snapshot.Restore(r.Context(), o)
		return err
	}
	if restore(r.c.Member(0)) == nil {
		r.Error("a restore has replaced a data directory")
	}
	volumes := r.moveAllAway()
	for _, m := range r.c.Members() {
		check(r, restore(m))
	}
	r.startAll()
	return filepath.Join(volumes[0], "member", "snap", "db"), "lost"
}

func (r *recovery) foundFrom() (file, value string) {
	use := func(from string) {
		for _, m := range r.c.Members() {
			m.Reconfigure(func(cfg *config.Config) { cfg.FoundFrom = from })
		}
	}
	use(r.snapshot) // this restarts the members, whose data must stay
	volumes := r.moveAllAway()
	r.repository = r.TempDir() // the backups of the last round are ahead of the snapshot by a whole bump
	for _, m := range r.c.Members() {
		m.Reconfigure(func(cfg *config.Config) { cfg.Upkeep.BackupTo = r.repository })
	}
	r.startAll()
	use("")
	return filepath.Join(volumes[0], "member", "snap", "db"), "lost"
}

// moveAllAway stops and empties all members, and returns copies of their directories.
func (r *recovery) moveAllAway() (volumes []string) {
	for _, m := range r.c.Members() {
		if m.Running() {
			m.Stop()
		}
		volumes = append(volumes, r.TempDir())
		check(r, os.CopyFS(volumes[len(volumes)-1], os.DirFS(m.DataDir())))
		m.Wipe()
		m.Repaired()
	}
	return volumes
}

func (r *recovery) startAll() {
	for _, m := range r.c.Members() {
		m.Run()
	}
	for _, m := range r.c.Members() {
		m.AwaitReady()
	}
}

// replaceDir gives a stopped member a copy of a data directory.
func replaceDir(t *testing.T, m *cluster.Member, dir string) {
	check(t, os.RemoveAll(m.DataDir()))
	check(t, os.CopyFS(m.DataDir(), os.DirFS(dir)))
}

// safetySnapshots returns the paths in a member's folder safety, oldest first.
func safetySnapshots(t *testing.T, m *cluster.Member) []string {
	paths, err := filepath.Glob(filepath.Join(m.DataDir(), "safety", "*"))
	check(t, err)
	return paths
}

// valueIn returns the value of k in a snapshot or a database. It fails if a snapshot does not match its hash.
func valueIn(t *testing.T, file string) string {
	o := snapshot.RestoreOptions{SnapshotPath: file, SkipHashCheck: !strings.HasSuffix(file, ".db")}
	o.DataDir = t.TempDir()
	_, err := snapshot.Restore(t.Context(), o)
	check(t, err)
	b, err := backend.Open(backend.Config{Path: filepath.Join(o.DataDir, "member", "snap", "db"), NoSync: true})
	check(t, err)
	defer b.Close()
	store, err := mvcc.Open(b, mvcc.Config{})
	check(t, err)
	defer store.Close()
	result, err := store.Range(t.Context(), []byte("k"), nil, mvcc.RangeOptions{})
	check(t, err)
	return string(result.KVs[0].Value)
}
