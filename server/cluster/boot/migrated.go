package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/dataversion"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// Migrated reports whether the directory already has the format of the given version of etcd. If it returns false
// without an error, call Open next.
func (b *Boot) Migrated(version string) (bool, error) {
	started, err := b.dir.Started()
	if err != nil {
		return false, err
	}
	if _, err := os.Stat(b.dir.DB); err != nil {
		return false, err
	}
	if !started {
		return false, fmt.Errorf("there is no log in %s: %w", b.dir.WAL, fs.ErrNotExist)
	}
	b.offline = true
	b.ClusterVersion = dataversion.Convertible
	if err := b.CheckDirectory(); err != nil {
		return false, err
	}
	file, err := backend.OpenFile(context.Background(), b.dir.DB)
	if err != nil {
		return false, err
	}
	defer file.Close()
	found := map[string]string{schema.MetaStorageVersion: "3.5.0"} // the default, because etcd 3.5 does not write this key
	for _, bucket := range []schema.Bucket{schema.Meta, schema.Cluster} {
		if err := file.Scan(bucket, nil, nil, func(k, v []byte) error { found[string(k)] = string(v); return nil }); err != nil {
			return false, err
		}
	}
	if file.Has(schema.Upkeep) {
		own, _, err := unreplicated(file)
		applied, _ := schema.ParseUint64([]byte(found[schema.MetaConsistentIndex]))
		if err != nil || len(own) > 0 || applied != b.found.Snapshot.GetIndex() {
			return false, err
		}
	}
	stopsEtcd := func(e *raftpb.Entry) bool { return raftnode.Own(e) || raftnode.ForV2Store(e) }
	return found[schema.MetaStorageVersion] == version && found[schema.ClusterVersion] == version &&
		!slices.ContainsFunc(b.found.Entries, stopsEtcd) && !b.dir.LacksSnapFile(b.Disk.Files(), b.found), nil
}

// LacksSnapFile reports whether the log continues after a snapshot record that has no valid .snap file. etcd 3.5 and
// 3.6 cannot start without that file.
func (d Dir) LacksSnapFile(files vfs.FS, log *wal.Recovered) bool {
	record := log.Snapshot
	if record.GetIndex() == 0 {
		return false
	}
	_, err := snapfile.Read(files, filepath.Join(d.Snap, snapfile.Name(record.GetTerm(), record.GetIndex())))
	return err != nil
}

// unreplicated returns the deletions of the keys in the bucket upkeep that may differ between members. The other keys
// must stay: etcd ignores them, and apply needs them if the member runs Upkeep again.
func unreplicated(file *backend.File) (ops []backend.Op, hasOthers bool, err error) {
	if !file.Has(schema.Upkeep) {
		return nil, false, nil
	}
	err = file.Scan(schema.Upkeep, nil, nil, func(k, _ []byte) error {
		key := string(k)
		isToken := key == schema.UpkeepTokenUses || strings.HasPrefix(key, schema.UpkeepTokens)
		if isToken || strings.HasPrefix(key, schema.UpkeepTimes) || key == schema.UpkeepIndexCheckpoints {
			ops = append(ops, backend.Op{Bucket: schema.Upkeep, Key: []byte(key), Delete: true})
		} else {
			hasOthers = true
		}
		return nil
	})
	return ops, hasOthers, err
}

// SetVersion sets the version of the database to a version of etcd. It removes the checksums, caches, tokens and times,
// which etcd would not keep up to date.
func (d Dir) SetVersion(version string) error {
	for _, own := range []string{d.IndexCheckpoint(), filepath.Join(d.Snap, wal.IDFile)} {
		if err := os.Remove(own); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := backend.RemoveSeal(d.DB); err != nil {
		return err
	}
	file, err := backend.OpenFile(context.Background(), d.DB)
	if err != nil {
		return err
	}
	ops, hasOthers, err := unreplicated(file)
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	if !hasOthers {
		return backend.Edit(d.DB, versionOps(version), schema.Upkeep)
	}
	return backend.Edit(d.DB, append(ops, versionOps(version)...))
}

// versionOps returns the writes that set the version of a database to a version of etcd.
func versionOps(version string) []backend.Op {
	storage := backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaStorageVersion), Value: []byte(version)}
	if version == oldestAdopted {
		storage.Delete = true // etcd 3.4 does not have this key
	}
	return []backend.Op{storage,
		{Bucket: schema.Cluster, Key: []byte(schema.ClusterVersion), Value: []byte(version)},
		{Bucket: schema.Cluster, Key: []byte(schema.ClusterDowngrade), Delete: true},
	}
}
