package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/dataversion"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// oldestAdopted is the oldest version of etcd whose data directories are supported. Options.ClusterVersion is the newest one.
const oldestAdopted = "3.4.0"

// CheckFlags returns an error if the member cannot found or join a cluster with its flags. A member that already has a log does not need
// these flags, so they are not checked.
func (b *Boot) CheckFlags() error {
	started, err := b.dir.Started()
	if err != nil || started || b.Config.Discovery.Wanted() {
		return err
	}
	return b.Config.CheckBootstrap()
}

// Lock locks the log if the member has started before. It waits shortly for a previous process that is just exiting. CheckDirectory also calls
// it. Call it earlier if something must not happen while another process uses the directory.
func (b *Boot) Lock() error {
	started, err := b.dir.Started()
	if err != nil || !started || b.lock != nil {
		return err
	}
	b.lock, err = b.dir.lockWAL()
	return err
}

// CheckDirectory returns an error if the member cannot start from the data directory. It does not change the directory, so the program that
// has written the directory can still use it. CheckDirectory leaves the log locked, and stores the contents of the log in b.found.
//
// After a DamagedError, the start can be repeated with Options.Damage. CheckDirectory then returns nil if the database can be rebuilt from
// the log. This is possible only if the cluster has no other members.
func (b *Boot) CheckDirectory() error {
	if _, err := os.Stat(filepath.Join(b.dir.Root, "proxy")); err == nil {
		return fmt.Errorf("--data-dir %q belongs to an etcd v2 proxy; choose another one", b.dir.Root)
	}
	started, err := b.dir.Started()
	if err != nil {
		return err
	}
	// Read the log and the database at the same time. After a crash, both are read completely, which may take long.
	var reading sync.WaitGroup
	var logErr error
	if started {
		if err := b.Lock(); err != nil {
			return err
		}
		reading.Go(func() { b.found, logErr = b.loadLog() })
	}
	var file *backend.File
	if b.Damage == nil {
		if file, err = backend.OpenSealed(context.Background(), b.dir.DB); err == nil {
			defer file.Close()
		}
	}
	reading.Wait()
	if logErr == nil && started {
		logErr = b.checkLogID(b.found)
	}
	switch {
	case logErr != nil:
		return logErr
	case b.Damage != nil:
		return b.checkRebuild()
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return b.checkWithoutDatabase(b.found)
	case errors.Is(err, backend.ErrCorrupt):
		return &DamagedError{err}
	case err != nil:
		return dirError("--data-dir", b.dir.Root, err)
	}
	b.walked = file.Walk()
	if err := b.checkApplied(file); err != nil {
		return err
	}
	if !started {
		return b.checkWithoutLog(file)
	}
	return b.checkStarted(file, b.found)
}

// loadLog reads the log. The snapshot records of etcd 3.4 do not contain the raft configuration, so it is read from the snapshot file.
func (b *Boot) loadLog() (*wal.Recovered, error) {
	log, err := wal.Load(b.Disk.Files(), b.dir.WAL)
	if err != nil || log.Snapshot.GetIndex() == 0 || log.Snapshot.ConfState != nil {
		return log, err
	}
	name := snapfile.Name(log.Snapshot.GetTerm(), log.Snapshot.GetIndex())
	if snap, err := snapfile.Read(b.Disk.Files(), filepath.Join(b.dir.Snap, name)); err == nil {
		log.Snapshot.ConfState = wal.FromConfState(snap.ConfState)
	}
	return log, nil
}

// checkRebuild returns an error unless the database can be rebuilt from the log.
func (b *Boot) checkRebuild() error {
	if errors.Is(b.Damage, errOtherHistory) && !b.hasLogID(b.found) {
		return &DamagedError{b.Damage} // it is unknown whether the database or the log is the right one
	}
	switch err := b.replayFrom(0); {
	case err == nil:
		return nil
	case errors.Is(err, errNotAlone):
		return &DamagedError{b.Damage}
	default:
		return &DamagedError{fmt.Errorf("%w; it cannot be rebuilt from the log: %w", b.Damage, err)}
	}
}

// checkApplied returns an error if the database contains data but no applied index. If such a member started, it would apply log entries
// twice.
func (b *Boot) checkApplied(file *backend.File) error {
	applied, term := file.Applied()
	if applied != 0 {
		return nil
	}
	found, err := hasRecords(file.Scan, schema.Key)
	if err == nil && !found && term != 0 { // a database without a term is from etcd 3.4
		found, err = hasRecords(file.Scan, schema.Members)
	}
	if err == nil && found {
		err = errors.New("it holds data, but not up to which entry of the log: its `meta` bucket is damaged")
	}
	if err != nil {
		return b.dir.Unusable(err)
	}
	return nil
}

// checkWithoutDatabase returns an error if a member without a database cannot start. It can start if it has no log either, if its log is
// complete, or if there is a received database.
func (b *Boot) checkWithoutDatabase(recovered *wal.Recovered) error {
	switch {
	case recovered == nil:
		return nil
	case recovered.Snapshot.GetIndex() == 0:
		return b.checkReplay(recovered, 0)
	}
	if _, err := os.Stat(b.dir.transferred(recovered.Snapshot.GetIndex())); err == nil {
		return nil // there is a received database, which Open will install
	}
	return &DamagedError{fmt.Errorf("database file (%s) of the backend is missing, and the log %s starts behind index %d",
		b.dir.DB, b.dir.WAL, recovered.Snapshot.GetIndex())}
}

func (b *Boot) checkWithoutLog(file *backend.File) error {
	applied, _ := file.Applied()
	if applied == 0 {
		return nil
	}
	remedy := "point --wal-dir at it"
	if started, _ := b.dir.withoutWALDir().Started(); started { // a directory that cannot be read is not named
		remedy = "start without --wal-dir to use the one in " + b.dir.defaultWAL()
	}
	return errShortLog{fmt.Errorf("the database %s holds the log up to index %d, but there is no log in %s: %s, or "+
		"restore a snapshot into a new directory. %s", b.dir.DB, applied, b.dir.WAL, remedy, b.dir.Salvage())}
}

// checkStarted checks the directory of a member that has started before.
func (b *Boot) checkStarted(file *backend.File, recovered *wal.Recovered) error {
	applied, term := file.Applied()
	if err := b.checkVersions(file.Scan, term); err != nil {
		return err
	}
	if err := b.checkBelong(recovered, applied, term); err != nil {
		return err
	}
	if err := b.checkRevision(file, recovered, applied); err != nil {
		return err
	}
	b.id, b.clusterID = recovered.Metadata.GetNodeID(), recovered.Metadata.GetClusterID()
	var members *membership.Cluster
	if applied < recovered.Snapshot.GetIndex() {
		if err := b.checkTransferred(applied, recovered.Snapshot.GetIndex()); err != nil {
			if b.replayFrom(applied) != nil {
				return err
			}
			return b.checkStarted(file, b.found)
		}
	} else {
		var err error
		if members, err = b.loadMembers(file, recovered); err != nil {
			return err
		}
		if err := b.checkMembership(members, recovered, applied); err != nil {
			return err
		}
	}
	if err := b.correctMembers(members, recovered, applied); err != nil {
		return err
	}
	if err := b.checkV2Keys(); err != nil {
		return err
	}
	return b.checkReplay(recovered, applied)
}

// checkVersions returns an error if this program does not support the version of the database schema or of the cluster.
func (b *Boot) checkVersions(scan membership.Scan, term uint64) error {
	versions, err := dataversion.Read(scan)
	if err != nil {
		return b.dir.Unusable(err)
	}
	return b.checkVersion(term, versions...)
}

func (b *Boot) checkVersion(term uint64, versions ...string) error {
	if tooNew := dataversion.Check(b.ClusterVersion, versions...); tooNew != nil {
		return fmt.Errorf("--data-dir %q %v: downgrade the cluster if it still runs etcd; otherwise, %s",
			b.dir.Root, tooNew, tooNew.Remedy(b.dir.Root, b.Config.WALDir))
	}
	// The version alone does not show that an old program has written the directory: a newer one may have restored an
	// old snapshot into it. So check the term, too, which is 0 only in databases of etcd 3.4 and earlier.
	for _, version := range versions {
		if version != "" && membership.OlderVersion(version, oldestAdopted) && term == 0 {
			return fmt.Errorf("--data-dir %q is of version %s, and the oldest that can be started from is %s: "+
				"upgrade the cluster to etcd 3.4 first", b.dir.Root, version, oldestAdopted)
		}
	}
	return nil
}

// checkTransferred returns an error if the file of a received database is missing. The member needs this file, because its current database
// lacks entries before the start of the log.
func (b *Boot) checkTransferred(applied, logStart uint64) error {
	file := b.dir.transferred(logStart)
	if _, err := os.Stat(file); err != nil {
		return &DamagedError{fmt.Errorf("failed to recover v3 backend from snapshot: the log starts behind index %d, the database "+
			"%s is applied up to %d only, and %s is missing", logStart, b.dir.DB, applied, file)}
	}
	return nil
}

// loadMembers returns the membership as of the applied index of the database.
func (b *Boot) loadMembers(file *backend.File, log *wal.Recovered) (*membership.Cluster, error) {
	var err error
	if b.old, err = b.readOld(file, log); err != nil {
		return nil, b.dir.Unusable(err)
	}
	if b.old != nil {
		return b.old.members, b.checkVersion(0, b.old.members.Version())
	}
	c := membership.New(b.clusterID, 0)
	if err := c.Load(file.Scan); err != nil {
		return nil, b.dir.Unusable(err)
	}
	if slices.ContainsFunc(c.Members(), func(m membership.Member) bool { return !m.HasPublished() }) {
		applied, _ := file.Applied()
		if inStore, err := b.membersAt(applied, log); err == nil { // otherwise, the members publish their attributes when they start again
			addAttributes(&b.corrections, c, inStore)
		}
	}
	return c, nil
}

// checkMembership returns an error if this member was removed from the cluster, or if the database belongs to a cluster that never
// had this member.
func (b *Boot) checkMembership(c *membership.Cluster, log *wal.Recovered, applied uint64) error {
	own, found := c.Member(b.id)
	switch {
	case c.IsRemoved(b.id):
		return &RemovedError{ID: b.id, Left: c.HasLeft(b.id), dir: b.dir}
	case !found && len(c.Members()) > 0 && applied > 0 && !b.matchesLog(c, log, applied):
		return fmt.Errorf("the database %s does not know member %s, to which the log %s belongs: they are of different "+
			"clusters or members", b.dir.DB, identity.Hex(b.id), b.dir.WAL)
	case found && own.HasPublished():
		return b.checkOwnDirectory(c)
	}
	// The database is from the first moments of this member, so only the log may have all members. If the log cannot
	// provide them, the database has to do.
	if logged, err := b.membersAt(max(applied, log.HardState.GetCommit()), log); err == nil {
		c = logged
	}
	return b.checkOwnDirectory(c)
}

// matchesLog reports whether c has the same members as the log at the applied index. A database that passes this check may still lack this
// member: a founder or a new member applies the additions of other members before its own, and can stop in between.
func (b *Boot) matchesLog(c *membership.Cluster, log *wal.Recovered, applied uint64) bool {
	isSame := func(logged *membership.Cluster) bool {
		return slices.EqualFunc(c.Members(), logged.Members(), func(a, b membership.Member) bool {
			return a.ID == b.ID
		})
	}
	// Either source can be wrong. The log alone has no URLs of the members at its start, so it may accept an addition that the cluster has refused.
	// A snapshot file has the URLs, but may already contain changes after its index.
	byLog := rolesAtStart(log)
	if byLog.follow(log.Entries[:applied-log.Snapshot.GetIndex()]) == nil && isSame(byLog.cluster) {
		return true
	}
	byFile, err := b.membersAt(applied, log)
	return err == nil && isSame(byFile)
}

// checkOwnDirectory returns an error if the flags contain the peer URLs of another member. URLs that belong to no member are valid, because
// they may be the new URLs of this member. With --join, members may also exchange their URLs.
func (b *Boot) checkOwnDirectory(c *membership.Cluster) error {
	own, found := c.Member(b.id)
	if !found {
		return nil
	}
	urls := b.Config.PeerURLs()
	if b.Config.Joins() || identity.Match(urls, own.PeerURLs) || identity.Match(urls, []string{config.DefaultListenPeerURL}) {
		return nil
	}
	for _, m := range c.Members() {
		if identity.Match(urls, m.PeerURLs) {
			return fmt.Errorf("--data-dir %q belongs to member %s (%s), but --initial-advertise-peer-urls %v are those of "+
				"member %s (%s): each member must be started on its own directory",
				b.dir.Root, identity.Hex(own.ID), own.Name, urls, identity.Hex(m.ID), m.Name)
		}
	}
	return nil
}

// correctMembers makes the members in the database match the log. Early releases of etcd 3.5 did not write the promotion of a learner to the
// database, and etcd before 3.5.26 could leave removed members in it. A member that started from such a database would compute the wrong
// majority. members is nil if Open replaces the database.
func (b *Boot) correctMembers(members *membership.Cluster, recovered *wal.Recovered, applied uint64) error {
	conf, base := wal.ToConfState(recovered.Snapshot.GetConfState()), recovered.Snapshot.GetIndex()
	if len(conf.VotersOutgoing) > 0 || len(conf.LearnersNext) > 0 {
		return fmt.Errorf("the log %s: the snapshot record at index %d: %w", b.dir.WAL, base, raftnode.ErrJointConsensus)
	}
	if members == nil || b.old != nil {
		return nil // the database is replaced with a received one, or its members are already from the log
	}
	if base > 0 && len(conf.Voters) == 0 {
		conf = members.ConfState() // etcd 3.4 has written snapshot records without members
	}
	logged := newMembership(membersOf(conf)...)
	logged.outcome = members
	if logged.follow(recovered.Entries[:applied-base]) != nil {
		return nil // etcd never writes such a change, so the database does not have its defects
	}
	members.Correct(&b.corrections, logged.cluster.ConfState())
	if members.IsRemoved(b.id) {
		return b.dir.Removed(b.id)
	}
	return nil
}

// remedyV2Keys is the advice if clients have stored keys through the v2 API.
const remedyV2Keys = "delete them with etcd, then start etcd once with --snapshot-count=1 and stop it, which removes them from its " +
	"snapshot file and its log; or restore a snapshot, which does not include them"

// checkV2Keys returns an error if the newest snapshot file contains keys of the v2 API.
func (b *Boot) checkV2Keys() error {
	names, err := snapfile.List(b.Disk.Files(), b.dir.Snap)
	if err != nil || len(names) == 0 {
		return err
	}
	path := filepath.Join(b.dir.Snap, names[0])
	snap, err := snapfile.Read(b.Disk.Files(), path)
	if err != nil {
		return nil // like etcd, ignore an unreadable snapshot file, because the state is in the database
	}
	if snap.V2Keys {
		return fmt.Errorf("the snapshot file %s holds keys of the v2 API, which are not kept any more: they would be lost; %s", path, remedyV2Keys)
	}
	return nil
}

func (b *Boot) checkReplay(recovered *wal.Recovered, applied uint64) error {
	for _, e := range recovered.Entries {
		err := raftnode.Replayable(e, e.GetIndex() <= applied)
		if errors.Is(err, raftnode.ErrV2Keys) {
			return fmt.Errorf("the log %s: %w; %s", b.dir.WAL, err, remedyV2Keys)
		}
		if err != nil {
			return fmt.Errorf("the log %s: %w; start the member once with the program that wrote the log, and stop it again, "+
				"or restore a snapshot", b.dir.WAL, err)
		}
	}
	return nil
}
