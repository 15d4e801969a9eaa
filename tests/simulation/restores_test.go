package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// restores is the state of the restores in a run.
type restores struct {
	// applied is the new revision of the last online restore that a member has applied. The caller of a restore may not learn it.
	applied atomic.Int64
	// forcedFrom and forcedAt are the revisions before and after the last forcing.
	forcedFrom, forcedAt atomic.Int64
	// unwatched contains the ranges of revisions, both ends exclusive, that a restore may have kept from the watchers.
	unwatched [][2]int64
	// foundFrom and bump are the values of --found-from and --recovery-bump-revision.
	foundFrom string
	bump      uint64
}

// readLog sets the revisions, from a log line of a member.
func (s *restores) readLog(message string, fields []zapcore.Field) {
	isForced := strings.HasPrefix(message, "raised the revision after a recovery")
	for _, f := range fields {
		switch {
		case message == "restored a snapshot" && f.Key == "revision" && f.Integer > s.applied.Load():
			s.applied.Store(f.Integer)
		case isForced && f.Key == "revision-before":
			s.forcedFrom.Store(f.Integer)
		case isForced && f.Key == "revision":
			s.forcedAt.Store(f.Integer)
		}
	}
}

// inHistory reports whether the history certainly has the state at a revision.
func (r *run) inHistory(rev int64) bool {
	return rev <= r.load.Watched() && !slices.ContainsFunc(r.backups.unwatched, func(u [2]int64) bool { return u[0] < rev && rev < u[1] })
}

// beginRestore is beginRecovery for a revision that is known in advance.
func (r *run) beginRestore(to int64) (restored func(rev int64)) {
	restoredTo := r.beginRecovery()
	return func(rev int64) { restoredTo(to, rev) }
}

// beginRecovery is like Recorder.BeginRecovery.
func (r *run) beginRecovery() (recovered func(to, rev int64)) {
	watched, record := r.load.Watched(), r.load.rec.BeginRecovery()
	return func(to, rev int64) {
		record(to, rev)
		r.backups.unwatched = append(r.backups.unwatched, [2]int64{watched, rev})
		r.note("the cluster continues at revision %d, with the keys of revision %d", rev, to)
	}
}

// restoreOnline lets m restore the running cluster to a full backup, or to an earlier revision, while the clients
// continue. Unless victim is nil, that member loses its power meanwhile.
func (r *run) restoreOnline(m, victim *cluster.Member) {
	r.t.Helper()
	b, s := r.backups, m.Server()
	to := max(r.load.Watched()-r.rng.Int64N(50), s.CompactRevision(), 1)
	options := restore.Options{ToRevision: to}
	if fromBackup, n := r.rng.IntN(2) == 0, r.rng.Int(); fromBackup && len(b.fulls) > 0 {
		full := b.fulls[n%len(b.fulls)]
		file, remove, err := snapshot.Unpack(context.Background(), full.file)
		r.must(err)
		defer func() { r.must(remove()) }()
		info, err := snapshot.Status(context.Background(), file, snapshot.FileOptions{})
		r.must(err)
		to, options = full.revision, restore.Options{Snapshot: file, Confirm: fmt.Sprintf("%x", info.Hash)}
	}
	if !r.inHistory(to) {
		return
	}
	r.note("%s restores revision %d online; from a backup: %v", m.Name, to, options.Snapshot != "")
	ctx, cancel := context.WithTimeout(context.Background(), 4*r.pace.patience)
	defer cancel()
	before, restored := max(b.applied.Load(), s.Revision(), r.load.Watched()), r.beginRestore(to)
	var result restore.Result
	var err error
	restore := func() { result, err = s.RestoreOnline(ctx, options) }
	if victim == nil {
		restore()
	} else {
		cut := r.planCut(victim, "the restore", "restore|/snap/($|[^d])", 9)
		cut.meanwhile(restore)
		cut.await(ctx)
		r.revive(victim)
		<-cut.ended
	}
	if err == nil {
		restored(result.Revision)
		return
	}
	r.note("the restore of revision %d fails: %v", to, err)
	r.quiet()
	rev := b.applied.Load()
	if r.pace.retention == 0 { // a single member may have lost its power before it could log the restore
		rev = max(rev, r.c.Leader().Server().CompactRevision())
	}
	if rev > before {
		restored(rev)
	}
}

// loseAllDisks replaces the disks of all machines. They found a new cluster from the newest backup, while the clients continue.
func (r *run) loseAllDisks() {
	r.t.Helper()
	b, all := r.backups, r.c.Members()
	r.note("all machines lose their power")
	highest := r.c.Leader().Server().Revision()
	for _, m := range all {
		r.kill(m)
	}
	r.checkBackups()
	plan, err := b.repository.PlanRestore(context.Background(), backup.Target{})
	if err != nil || !r.inHistory(plan.Revision) {
		return // there is no backup yet, or the result could not be checked
	}
	// The default needs a real date to pass the restores that have followed the backup.
	rev := highest + 1_000_000
	b.foundFrom, b.bump = b.location, uint64(rev-plan.Revision)
	if plan.Revision == 1 {
		b.bump++ // the bump is added to the revision of the last change, which is 0 if there was none
	}
	r.must(b.nextRepository())
	r.machines.hasPolicy = false
	r.seen.forgetCluster()
	restored := r.beginRestore(plan.Revision)
	for _, m := range all {
		r.wipe(m)
	}
	for _, i := range r.rng.Perm(len(all)) {
		time.Sleep(r.upTo(5 * r.pace.heartbeat))
		if r.rng.IntN(3) == 0 {
			r.cutPowerAtStart(all[i])
		}
		r.revive(all[i])
	}
	r.quiet()
	restored(rev)
}

// loseQuorum replaces the disks of all machines but one, which has missed the last writes. That one is forced, and the
// others join it, while the clients continue.
func (r *run) loseQuorum() {
	r.t.Helper()
	b, leader, survivor := r.backups, r.c.Leader(), r.c.Follower()
	term := leader.Status().RaftTerm
	r.kill(survivor)
	time.Sleep(5*r.pace.heartbeat + r.upTo(10*r.pace.heartbeat))
	reached := leader.Server().Revision()
	r.c.Wait("the watchers to receive all that the survivor has", func() bool { return r.load.Watched() >= reached })
	if leader.Status().RaftTerm != term {
		return // the survivor may have entries that the history lacks
	}
	others := slices.DeleteFunc(r.c.Members(), func(m *cluster.Member) bool { return m == survivor })
	for _, m := range others {
		r.kill(m)
	}
	r.checkBackups()
	r.must(b.nextRepository())
	r.seen.forgetCluster()
	recovered := r.beginRecovery()
	for _, m := range others {
		r.wipe(m)
	}
	r.note("%s is forced, and the others join it", survivor.Name)
	survivor.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
	r.revive(survivor)
	survivor.AwaitReady()
	r.kill(survivor)
	survivor.Reconfigure(func(c *config.Config) { c.ForceNewCluster = false })
	from, at := b.forcedFrom.Load(), b.forcedAt.Load()
	r.quiet()
	recovered(from, at)
	r.reached.note(forcedLaggard.sign)
}
