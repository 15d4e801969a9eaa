package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// etcd 3.5 and later read the membership from the database. etcd 3.4 reads it from raft's newest snapshot file and the log. Its database
// may lack members, and may already include changes that it applies again after a start:
//
//	        snapshot file      database        last entry
//	──────────────┴────────────────┴───────────────┴──────►  log
//	   members at this index
//	            + changes up to this index = members of the database
//
// The database also lacks the term of the last entry that it includes. The first start from a directory of etcd 3.4 adds the
// members and the term to the database, in one transaction, which makes it a database of etcd 3.5.

// oldDatabase is a database of etcd 3.4.
type oldDatabase struct {
	members *membership.Cluster // as of the applied index of the database
	missing writes              // they make it a database of etcd 3.5
}

// isOld reports whether a database is from etcd 3.4. etcd 3.4 does not write the term, and writes the applied index only when the first
// key is changed.
func isOld(file *backend.File) (bool, error) {
	applied, term := file.Applied()
	if applied != 0 || term != 0 {
		return term == 0, nil
	}
	return hasRecords(file.Scan, schema.Members)
}

func hasRecords(scan membership.Scan, bucket schema.Bucket) (bool, error) {
	found := errors.New("found")
	err := scan(bucket, nil, nil, func(_, _ []byte) error { return found })
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}

// readOld returns the missing parts of a database of etcd 3.4. It returns nil if the database is from a later version.
func (b *Boot) readOld(file *backend.File, log *wal.Recovered) (*oldDatabase, error) {
	if old, err := isOld(file); err != nil || !old {
		return nil, err
	}
	applied, _ := file.Applied()
	members, err := b.membersAt(applied, log)
	if err != nil {
		return nil, err
	}
	old := &oldDatabase{members: members}
	for _, bucket := range []schema.Bucket{schema.Members, schema.MembersRemoved} {
		err := file.Scan(bucket, nil, nil, func(k, _ []byte) error {
			old.missing.Delete(bucket, bytes.Clone(k))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	members.Save(&old.missing)
	if applied > 0 {
		old.missing.Put(schema.Meta, []byte(schema.MetaTerm), schema.Uint64(termAt(log, applied)))
	}
	return old, nil
}

// writes is a membership.Batch for backend.Edit.
type writes []backend.Op

func (w *writes) Put(bucket schema.Bucket, key, value []byte) {
	*w = append(*w, backend.Op{Bucket: bucket, Key: key, Value: value})
}

func (w *writes) Delete(bucket schema.Bucket, key []byte) {
	*w = append(*w, backend.Op{Bucket: bucket, Key: key, Delete: true})
}

// membersAt returns the membership as of the given log index. Like etcd, it starts with the newest readable snapshot file at or before this
// index. Then it applies the membership changes that follow in the log, up to the index.
func (b *Boot) membersAt(index uint64, log *wal.Recovered) (*membership.Cluster, error) {
	names, err := snapfile.List(b.Disk.Files(), b.dir.Snap)
	if err != nil {
		return nil, err
	}
	start := &snapfile.Snapshot{}
	for _, name := range names {
		snap, err := snapfile.Read(b.Disk.Files(), filepath.Join(b.dir.Snap, name))
		if err == nil && snap.Index <= index {
			start = snap
			break
		}
	}
	if first := log.Snapshot.GetIndex(); first > start.Index {
		if log, err = wal.LoadFor(b.Disk.Files(), b.dir.WAL, start.Index); err != nil {
			return nil, fmt.Errorf("the log starts after index %d, and no snapshot file in %s has the members at that index: %w",
				first, b.dir.Snap, err)
		}
	}
	members := newMembership()
	members.load(start)
	base := log.Snapshot.GetIndex()
	if end := endOf(log).Index; end < index {
		return nil, fmt.Errorf("the log after snapshot index %d ends at %d, before index %d", start.Index, end, index)
	}
	conf, err := raftnode.Replay(members, start.ConfState, log.Entries[start.Index-base:index-base])
	if err != nil {
		return nil, err
	}
	// When the peer URLs of a learner are updated, etcd 3.4 records the learner as a voter.
	members.cluster.Correct(discard{}, conf)
	return members.cluster, nil
}

// completeOld adds the missing parts to a database of etcd 3.4.
func (b *Boot) completeOld(path string, old *oldDatabase) error {
	if err := backend.Edit(path, old.missing); err != nil {
		return err
	}
	b.Logger.Info("converted the database of etcd 3.4", zap.String("file", path), zap.String("cluster-version", old.members.Version()),
		zap.Int("members", len(old.members.Members())))
	return nil
}

// completeTransferred adds the missing parts to a received database that is not installed yet, if the database is from etcd 3.4.
func (b *Boot) completeTransferred(path string, log *wal.Recovered) error {
	file, err := backend.OpenFile(context.Background(), path)
	if err != nil {
		return err
	}
	old, err := b.readOld(file, log)
	if err = errors.Join(err, file.Close()); err != nil || old == nil {
		return err
	}
	return b.completeOld(path, old)
}

// oldPeerTimeout is how long refuseOldPeers waits for answers. It is long enough for a busy machine. If all members start at the same time,
// none of them answers yet, so their first start takes this much longer. A stopped member causes no delay, because its machine refuses the
// connection.
const oldPeerTimeout = 5 * time.Second

// refuseOldPeers returns an error if another member still runs etcd 3.4, which panics when it applies log entries of later versions.
func (b *Boot) refuseOldPeers(ctx context.Context, members []membership.Member) error {
	probe, err := b.network().newProbe(b.clusterID)
	if err != nil {
		return err
	}
	defer probe.Close()
	ctx, cancel := context.WithTimeout(ctx, oldPeerTimeout)
	defer cancel()
	errs := make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.ID == b.id {
			continue
		}
		asking.Go(func() {
			version, err := probe.AskVersion(ctx, m.PeerURLs)
			if err == nil && version != "" && membership.OlderVersion(version, "3.5.0") {
				errs[i] = fmt.Errorf("member %s at %s runs etcd %s: a cluster of etcd 3.4 cannot be changed over member by member; stop "+
					"all of its members, then start all with this program", m.Name, strings.Join(m.PeerURLs, ","), version)
			}
		})
	}
	asking.Wait()
	return errors.Join(errs...)
}
