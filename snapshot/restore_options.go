package snapshot

import (
	"cmp"
	"path/filepath"
	"time"

	"go.uber.org/zap"
)

// defaultMmapBytes is etcd's default for --initial-memory-map-size.
const defaultMmapBytes = 10 << 30

// RestoreOptions are the options of Plan. The defaults are those of etcdutl.
type RestoreOptions struct {
	SnapshotPath string
	// Name is the name of the member (default "default").
	Name string
	// DataDir (default "<name>.etcd") must be missing or empty.
	DataDir string
	// WALDir (default "<data dir>/member/wal") must be missing or empty.
	WALDir string
	// InitialCluster lists the members as "name=url,name=url" (default "default=http://localhost:2380").
	InitialCluster string
	// InitialClusterToken (default "etcd-cluster") makes the IDs of the cluster and its members unique.
	InitialClusterToken string
	// ClusterID, unless it is 0, replaces the ID that follows from the members and the token. A cluster that takes the
	// place of another one needs its ID to continue its backups.
	ClusterID uint64
	// InitialAdvertisePeerURLs (default http://localhost:2380) must be the URLs of this member in InitialCluster,
	// after host names are resolved.
	InitialAdvertisePeerURLs []string
	// SkipHashCheck accepts a file whose trailer, the hash at its end, is missing or wrong.
	SkipHashCheck bool
	// BumpRevision is added to the newest revision in the snapshot, even if ToRevision is set. All earlier revisions
	// become compacted, so that no client gets different contents for a revision that it has seen before. BumpRevision
	// and MarkCompacted require each other. The resulting revision is at most revision.LastRestored.
	BumpRevision  uint64
	MarkCompacted bool
	// BumpAt, unless it is zero, is the current time. The bump then follows revision.After, so that it also
	// passes the revisions of earlier recoveries. Several members get a [Provisional] revision instead.
	BumpAt time.Time
	// Used is a revision that a cluster is known to have reached. Where BumpAt applies, DefaultBump passes it, too, in
	// case that cluster was ahead of the clock. Package backup sets it.
	Used int64
	// ToRevision restores the keys as of an older revision in the snapshot's history. 0 means the newest one. Leases,
	// users and roles are restored as of the snapshot. All later revisions are deleted, and new writes use their
	// numbers again unless BumpRevision is set.
	ToRevision int64
	// Origin is stored for the first start, as RestoredFrom.Origin. Package backup sets it.
	Origin string
	// InitialMmapBytes (default 10 GiB) is the address space for mapping the database while it is changed.
	InitialMmapBytes int64
	// Move moves the file at SnapshotPath instead of copying it. The file must be a database on the same file system.
	Move bool
	// Open has options for a SnapshotPath that another process may have open.
	Open   FileOptions
	Logger *zap.Logger
}

func (o *RestoreOptions) fill() {
	o.Name = cmp.Or(o.Name, "default")
	o.DataDir = cmp.Or(o.DataDir, o.Name+".etcd")
	o.WALDir = cmp.Or(o.WALDir, filepath.Join(o.DataDir, memberName, "wal"))
	o.InitialCluster = cmp.Or(o.InitialCluster, "default=http://localhost:2380")
	o.InitialClusterToken = cmp.Or(o.InitialClusterToken, "etcd-cluster")
	if len(o.InitialAdvertisePeerURLs) == 0 {
		o.InitialAdvertisePeerURLs = []string{"http://localhost:2380"}
	}
	o.InitialMmapBytes = cmp.Or(o.InitialMmapBytes, defaultMmapBytes)
	if o.Logger == nil {
		o.Logger = zap.NewNop()
	}
}

// RestoreResult describes the restored state.
type RestoreResult struct {
	MemberID, ClusterID uint64
	// Members is the size of the new cluster.
	Members int
	// Revision is the store's revision when a server starts from the directory.
	Revision int64
	// CompactRevision is the oldest revision that can be read.
	CompactRevision int64
	// DroppedRevisions is the number of entries that were newer than ToRevision.
	DroppedRevisions int
	// LostLeases is the number of keys that, at ToRevision, were attached to leases that the snapshot no longer has.
	// These leases are granted again, with RevivedTTL.
	LostLeases int
	// Retention is that of the original's maintenance policy, if the copy drops it at its first start, or nil. Only a
	// copy with history does so.
	Retention *time.Duration
}
