package simulation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/simdisk"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// backupClient is the number of the client in the history that reads backups and whole members.
const backupClient = 20

// backups is the state of a run that takes backups.
type backups struct {
	dir        string // contains the repositories, and the files of the checks
	clusters   int    // the number of repositories; each cluster needs its own
	location   string // of the current repository, as the members know it
	repository *backup.Repository
	checked    map[string]bool // by ID
	fulls      []fullBackup    // in the order in which they were checked
	restores
}

type fullBackup struct {
	file     string
	revision int64
}

// lastingDisk is a disk that never loses its power, and so needs no syncs.
type lastingDisk struct{}

func (lastingDisk) Sync(*os.File) error  { return nil }
func (lastingDisk) SyncDir(string) error { return nil }

// newBackups creates an empty repository.
func (r *run) newBackups() *backups {
	b := &backups{dir: filepath.Clean(r.t.TempDir()), checked: map[string]bool{}}
	r.t.Cleanup(simdisk.Mount(b.dir, lastingDisk{}))
	r.must(b.nextRepository())
	return b
}

// clients returns the option with which the members find the repository.
func (b *backups) clients() cluster.Option {
	return cluster.Clients(server.Clients{OpenBackups: b.open})
}

func (r *run) useRepository() []cluster.Option {
	b := r.newBackups()
	r.backups = b
	compress := r.rng.IntN(4) == 0
	return []cluster.Option{b.clients(), cluster.Configure(func(c *config.Config) {
		u := &c.Upkeep
		u.BackupTo, u.BackupKeepCount, u.BackupCompress = b.location, 0, compress
		u.BackupIncrementalInterval, u.Settle = r.pace.length/4, 2*r.pace.heartbeat
		if b.foundFrom != "" {
			c.FoundFrom, c.BumpRevision = b.foundFrom, b.bump
		}
	})}
}

// nextRepository must be called while no member runs.
func (b *backups) nextRepository() error {
	b.clusters++
	b.location = fmt.Sprint("/simulated-repository-", b.clusters)
	if err := os.Mkdir(filepath.Join(b.dir, b.location), 0o700); err != nil {
		return err
	}
	store, err := b.open(b.location)
	b.repository = backup.NewRepository(store)
	return err
}

// open opens a location inside dir. Locations are written to the log, so they must not contain the random name of dir.
func (b *backups) open(location string) (backup.Store, error) {
	return backup.NewDirectory(vfs.OS{}, filepath.Join(b.dir, location)), nil
}

// useBackups takes a backup, or restores or forces the cluster.
func (r *run) useBackups(m, other *cluster.Member) {
	r.t.Helper()
	switch n := r.rng.IntN(6); {
	case n == 0 && r.machines != nil:
		r.quiet()
		r.loseAllDisks()
	case n == 1 && r.machines != nil:
		r.quiet()
		r.loseQuorum()
	case n < 3:
		r.askForBackup(m)
	default:
		r.quiet()
		r.restoreOnline(m, []*cluster.Member{nil, nil, m, other}[r.rng.IntN(4)])
	}
}

// askForBackup does not wait for the backup, so the next faults may hit it.
func (r *run) askForBackup(m *cluster.Member) {
	if !m.Running() || r.paused[m] {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	kind := []string{maintenance.BackupFull, maintenance.BackupIncremental}[r.rng.IntN(2)]
	_, err := m.UpkeepClient().Run(ctx, &upkeeppb.RunRequest{
		Kind: schedulepb.Kind_BACKUP, Parameters: []*schedulepb.Parameter{{Name: maintenance.ParamBackup, Value: kind}},
	})
	r.note("ask %s for a backup, %s: %v", m.Name, kind, err)
}

// checkBackups checks that the repository has each backup that was reported as complete, and restores each new one.
func (r *run) checkBackups() {
	r.t.Helper()
	b := r.backups
	reported := r.reportedBackups()
	inventory, err := b.repository.List(context.Background())
	r.must(err)
	if len(inventory.Problems) > 0 {
		r.t.Fatalf("the repository has problems: %v", inventory.Problems)
	}
	for _, m := range inventory.Backups {
		if !b.checked[m.ID] {
			b.checked[m.ID] = true
			r.checkBackup(inventory, m)
		}
	}
	for _, id := range reported {
		if !b.checked[id] {
			r.t.Fatalf("backup %q was reported as complete, but is not in the repository", id)
		}
	}
}

// reportedBackups returns the IDs of the backups whose tasks have succeeded.
func (r *run) reportedBackups() (ids []string) {
	for _, m := range r.up() {
		s := m.Server()
		if s == nil {
			continue
		}
		for _, o := range s.Maintenance().GetOutcomes() {
			if o.Kind == schedulepb.Kind_BACKUP && o.Result == schedulepb.Outcome_DONE {
				if at := slices.IndexFunc(o.Details, func(p *schedulepb.Parameter) bool { return p.Name == "id" }); at >= 0 {
					ids = append(ids, o.Details[at].Value)
				}
			}
		}
	}
	return ids
}

// checkBackup verifies and restores a backup, and adds its keys to the history, with which they must agree.
func (r *run) checkBackup(inventory *backup.Inventory, m *backup.Manifest) {
	r.t.Helper()
	b, ctx := r.backups, context.Background()
	must := func(err error) {
		r.t.Helper()
		if err != nil {
			r.t.Fatalf("%s backup of revision %d: %v", m.Kind, m.ToRevision, err)
		}
	}
	verified, err := b.repository.VerifyByReading(ctx, m)
	must(err)
	if verified.Error != "" || m.Bad() {
		r.t.Fatalf("%s backup of revision %d is bad: %+v, %+v", m.Kind, m.ToRevision, verified, m.Verification)
	}
	plan, err := b.repository.PlanRestore(ctx, backup.Target{Revision: m.ToRevision})
	must(err)
	plan.Chain, err = inventory.Chain(m) // other backups may have the same revision
	must(err)
	kvs, err := b.restoreInto(r.load, plan)
	must(err)
	r.note("a backup of revision %d, %s, has %d keys", m.ToRevision, m.Kind, len(kvs))
	if m.Kind == backup.Full {
		b.fulls = append(b.fulls, fullBackup{filepath.Join(b.dir, b.location, m.Object.Name), m.ToRevision})
	}
}

// restoreInto executes a restore, and adds the restored pairs to the history of a load, with which they must agree.
func (b *backups) restoreInto(l *load, plan *backup.RestorePlan) ([]*mvccpb.KeyValue, error) {
	dir := filepath.Join(b.dir, "restored")
	defer os.RemoveAll(dir)
	options := snapshot.RestoreOptions{DataDir: dir, InitialMmapBytes: 1 << 26}
	if _, err := plan.Run(context.Background(), options); err != nil {
		return nil, err
	}
	kvs, err := pairsIn(filepath.Join(dir, "member", "snap", "db"), plan.Revision)
	if err != nil {
		return nil, err
	}
	if l.Run != nil || plan.Revision <= l.final { // leases may expire after the end of the history
		l.rec.Backup(backupClient, plan.Revision, kvs)
	}
	return kvs, nil
}

// pairsIn returns all pairs in a database, which must be at revision rev.
func pairsIn(file string, rev int64) (kvs []*mvccpb.KeyValue, err error) {
	db, err := backend.Open(backend.Config{Path: file, NoSync: true})
	if err != nil {
		return nil, err
	}
	defer db.Close()
	store, err := mvcc.Open(db, mvcc.Config{})
	if err != nil {
		return nil, err
	}
	defer store.Close()
	if store.Revision() != rev {
		return nil, fmt.Errorf("the restored database is at revision %d", store.Revision())
	}
	all, err := store.Range(context.Background(), []byte{0}, []byte{0}, mvcc.RangeOptions{})
	if err != nil {
		return nil, err
	}
	for _, kv := range all.KVs {
		kvs = append(kvs, &mvccpb.KeyValue{
			Key: kv.Key, Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision, Version: kv.Version, Lease: kv.Lease,
		})
	}
	return kvs, nil
}
