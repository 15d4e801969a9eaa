package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode"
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
	return !file.Has(schema.Upkeep) && found[schema.MetaStorageVersion] == version && found[schema.ClusterVersion] == version &&
		!slices.ContainsFunc(b.found.Entries, func(e *raftpb.Entry) bool { return raftnode.Own(e) || raftnode.ForV2Store(e) }), nil
}

// SetVersion sets the version of the database to a version of etcd, and removes everything that etcd does not know.
func (d Dir) SetVersion(version string) error {
	for _, own := range []string{d.IndexCheckpoint(), filepath.Join(d.Snap, wal.IDFile)} {
		if err := os.Remove(own); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := backend.RemoveSeal(d.DB); err != nil {
		return err
	}
	return backend.Edit(d.DB, versionOps(version), schema.Upkeep)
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
