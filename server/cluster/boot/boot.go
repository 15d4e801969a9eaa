package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"net/url"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/hostnames"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/simdisk"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Options are the options of New.
type Options struct {
	Config *config.Config // complete and valid
	Logger *zap.Logger
	Disk   Disk
	// Version is the version of the program. ClusterVersion is the newest version of a data directory that it supports.
	Version, ClusterVersion string

	// Resolver looks up SRV records and the addresses of members. If nil, the resolver of the machine is used.
	Resolver *net.Resolver
	// Dial connects to the address of a peer, "host:port" or "unix:path". If nil, the network is used directly.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Secure performs the TLS handshake with another member. It is called only after the server has loaded its certificates.
	Secure func(ctx context.Context, conn net.Conn, peer *url.URL, protocol string) (net.Conn, error)

	// Database is the configuration of the database. The field Path is ignored, because the data directory determines the path.
	Database backend.Config
	// Damage is set if an earlier attempt to start has failed because the database is damaged. CheckDirectory then ignores the
	// database, and Open renames it and rebuilds it from the log.
	Damage error
	// LogWritten and LogSynced are called after each write and each sync of the log. They may be nil.
	LogWritten func(bytes int, took time.Duration)
	LogSynced  func(took time.Duration)
	// LogNeeds returns what else the disk of the log must hold. It may be nil.
	LogNeeds func() reserve.Needs
}

// Boot starts a member. Call CheckFlags and CheckDirectory first; they change nothing. Then call Open, which opens the existing
// log and database, founds a cluster, or joins one.
//
// A Boot holds the locks of the directory and the open database until Close is called. Before that, everything that uses the database must
// have stopped.
type Boot struct {
	Options // discovery replaces Config with a copy that contains the founders
	dir     Dir
	names   *hostnames.Cache
	// AwaitName is for transport.Config. It is nil if the caller has set Options.Dial, which then resolves names itself.
	AwaitName func(ctx context.Context, address string)

	id, clusterID uint64
	lock          io.Closer // lock of the log; nil until Lock or Open has locked it
	// found is the log that CheckDirectory has read, or nil if there is no log. Open resets it to nil.
	found  *wal.Recovered
	walked *backend.Walk // the result of reading the database in CheckDirectory; nil if there is no database
	old    *oldDatabase  // set if the database is from etcd 3.4, until it is converted
	// corrections are changes to the members in a database of etcd; see correctMembers and addAttributes.
	corrections       writes
	offline           bool // the directory is only being converted, so no other member is contacted
	backend           *backend.Backend
	walPlace, dbPlace place

	logDisplaced  atomic.Bool // set by segmentInPlace
	logIncomplete atomic.Bool // set by CanReplay
}

// New returns a Boot without open files.
func New(o Options) *Boot {
	b := &Boot{Options: o, dir: NewDir(o.Config), names: hostnames.NewCache(o.Resolver)}
	if o.Dial == nil {
		dial := dialPeers(o.Config)
		b.Dial = func(ctx context.Context, address string) (net.Conn, error) { return b.names.Dial(ctx, address, dial) }
		b.AwaitName = b.names.Await
	}
	return b
}

// Lookup returns the addresses of a host, or the last known ones if the name server is slow.
func (b *Boot) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	return b.names.Lookup(ctx, host)
}

// Opened contains the IDs, the open log and the open database of a member. The database includes all entries before the start of the log,
// so no entry is missing.
type Opened struct {
	ID, ClusterID uint64
	Config        *config.Config
	WAL           *wal.WAL         // the caller closes it
	Recovered     *wal.Recovered   // the caller may set it to nil after the last call of End and Founds
	Backend       *backend.Backend // Boot.Close closes it
	Restarted     bool             // the log existed before this start
	// Contacts are the other members. A member that joins uses their addresses until it has applied the membership.
	Contacts []membership.Member
	// Gone are the IDs of former members that this one must not call while it applies its log, because it continues
	// without them. ForceNewCluster sets it.
	Gone []uint64
	// ForcedAt is the revision at which ForceNewCluster lets the cluster continue, or 0 if it keeps the revision.
	ForcedAt int64
}

// End returns the position of the last entry in the log.
func (o *Opened) End() raftnode.Position { return endOf(o.Recovered) }

// Founds reports whether the log has only the entries that add the founders, and this member is one of them. A member
// that was added later also has such a log, if it stops right after it has received these entries.
func (o *Opened) Founds() bool {
	founders := newMembership()
	if o.End().Term != 1 || founders.follow(o.Recovered.Entries) != nil {
		return false
	}
	_, found := founders.cluster.Member(o.ID)
	return found
}

// Open opens the member's log and database. Call it after CheckDirectory and Dir.Prepare.
func (b *Boot) Open(ctx context.Context) (*Opened, error) {
	b.keepOwner() // first the folders, from which new files inherit their owner
	defer b.keepOwner()
	if b.old != nil && !b.Config.ForceNewCluster && !b.offline {
		if err := b.refuseOldPeers(ctx, b.old.members.Members()); err != nil {
			return nil, err
		}
	}
	if err := b.openBackend(ctx); err != nil {
		return nil, err
	}
	b.renewSmallFiles()
	o, err := b.openWAL(ctx)
	if err != nil {
		return nil, err
	}
	if err := b.installTransfer(o.Recovered); err != nil {
		_ = o.WAL.Close()
		return nil, err
	}
	b.notePlaces()
	o.ID, o.ClusterID, o.Config, o.Backend = b.id, b.clusterID, b.Config, b.backend
	return o, nil
}

// Close makes the database durable and releases the directory.
func (b *Boot) Close() error {
	b.names.Close()
	var err error
	if b.lock != nil {
		err = b.lock.Close()
	}
	if b.backend != nil {
		closeErr := b.backend.Close()
		if displaced := b.InPlace(); displaced != nil {
			b.Logger.Warn("stopped without writing to the data directory", zap.Error(displaced))
			return nil
		}
		if closeErr != nil {
			err = errors.Join(err, fmt.Errorf("closing the database: %w; what it lacks is in the log, and will be "+
				"applied at the next start", closeErr))
		}
		b.keepOwner()
	}
	return err
}

// keepOwner completes the work of vfs.Inheriting, for files that were created in other ways.
func (b *Boot) keepOwner() {
	if err := vfs.KeepOwner(b.dir.Root, b.Config.WALDir); err != nil {
		b.Logger.Info("cannot give new files to the owner of the data directory; use chown -R before this member runs "+
			"as that user", zap.Error(err))
	}
}

func (b *Boot) walOptions() wal.Options {
	keep := int(b.Config.MaxWALs)
	if keep == 0 {
		keep = math.MaxInt // --max-wals=0 keeps all segments
	}
	inPlace := b.segmentInPlace
	if b.Config.Like == config.LikeEtcd { // see lifetime.Watchdog.WatchDirectory
		inPlace = nil
	}
	return wal.Options{
		InPlace:        inPlace,
		KeepSegments:   keep,
		SegmentBytes:   b.Disk.LogSegmentBytes,
		FreeBytes:      b.Disk.Free,
		Needs:          b.LogNeeds,
		NoSync:         b.Config.UnsafeNoFsync,
		NoFill:         b.Disk.NoSync || simdisk.Of(b.dir.WAL) != nil,
		OnWrite:        b.LogWritten,
		OnPrepareError: b.crampedLog,
		OnSync:         b.LogSynced,
	}
}

// crampedLog is called when the log cannot create its next segment.
func (b *Boot) crampedLog(err error) {
	b.Logger.Error("cannot prepare the next segment of the log; the current one grows while there is space: free space on this disk",
		zap.String("wal-dir", b.dir.WAL), zap.Error(err))
}

func (b *Boot) logField() zap.Field { return localMember(b.id) }

func localMember(id uint64) zap.Field { return zap.String("local-member-id", identity.Hex(id)) }
