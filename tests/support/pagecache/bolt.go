package pagecache

import (
	"errors"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/harness/machine"
)

// OpenBolt is bolt.Open for the databases on this disk; see simdisk. bbolt has no hooks for its syncs, but it tells its
// logger when a commit begins and ends, and when DB.Sync is called.
func (c *Cache) OpenBolt(path string, mode os.FileMode, opts *bolt.Options) (*bolt.DB, error) {
	o := &boltObserver{cache: c}
	c.mu.Lock()
	n, err := c.at(path)
	c.mu.Unlock()
	if err != nil {
		return nil, err
	}
	observed := *opts
	o.inode, observed.Logger = n, o
	o.db, err = bolt.Open(path, mode, &observed)
	return o.db, err
}

// boltObserver is the logger of one database.
//
// Unless DB.NoSync is set, a commit writes its pages, syncs, writes a meta page, and syncs again. The observer turns the
// real syncs off, and lets the commit run to its end. Then it goes through both syncs, with the file as it was at each.
type boltObserver struct {
	cache *Cache
	inode *inode
	db    *bolt.DB // nil during bolt.Open

	// These fields describe the commit in progress.
	syncs bool
	metas content // the two meta pages before the commit
}

func (o *boltObserver) Debugf(format string, _ ...any) {
	switch {
	case o.db == nil:
	case format == "Committing transaction %d":
		o.beginCommit()
	case format == "Committing transaction %d successfully":
		o.endCommit(true)
	case format == "Syncing bbolt db (%s)":
		_ = o.cache.Sync(o.inode.file) // fails after a power cut, when it no longer matters what the member does
	}
}

func (o *boltObserver) Errorf(format string, _ ...any) {
	if o.db != nil && format == "Committing transaction failed: %v" {
		o.endCommit(false)
	}
}

func (o *boltObserver) beginCommit() {
	c, n := o.cache, o.inode
	c.mu.Lock() // until endCommit
	o.syncs, o.db.NoSync = !o.db.NoSync, true
	if n.clean && (!o.syncs || c.cut.at != nil) {
		n.synced, n.clean = o.read(machine.WholeFile), false
	}
	if c.cut.at != nil {
		o.metas = o.read(o.metaPages())
	}
}

func (o *boltObserver) endCommit(succeeded bool) {
	c, n := o.cache, o.inode
	defer c.mu.Unlock()
	o.db.NoSync = !o.syncs
	if !succeeded || !o.syncs {
		return
	}
	if c.cut.at != nil {
		withoutMeta := o.read(machine.WholeFile)
		withoutMeta.update(o.metaPages(), content{o.metas.data, withoutMeta.size})
		if c.survives(n, &withoutMeta) {
			n.synced = withoutMeta
			c.survives(n, nil)
		}
	}
	n.begun++
	n.clean, n.completed = true, n.begun
}

func (o *boltObserver) metaPages() machine.Span { return machine.Span{To: 2 * int64(os.Getpagesize())} }

// read returns a part of the file. A file that can no longer be read has been removed for good, and does not matter.
func (o *boltObserver) read(s machine.Span) content {
	part, err := o.inode.readSpan(s)
	if !errors.Is(err, os.ErrClosed) {
		o.cache.cut.err = errors.Join(o.cache.cut.err, err)
	}
	return part
}

func (*boltObserver) Debug(...any)            {}
func (*boltObserver) Info(...any)             {}
func (*boltObserver) Infof(string, ...any)    {}
func (*boltObserver) Warning(...any)          {}
func (*boltObserver) Warningf(string, ...any) {}
func (*boltObserver) Error(...any)            {}

// bbolt does not call these four.
func (*boltObserver) Fatal(v ...any)            { panic(v) }
func (*boltObserver) Fatalf(f string, _ ...any) { panic(f) }
func (*boltObserver) Panic(v ...any)            { panic(v) }
func (*boltObserver) Panicf(f string, _ ...any) { panic(f) }
