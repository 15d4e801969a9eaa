package backend

import (
	"bytes"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// loading is the state of a shortcut at the start of a copy: the revisions arrive in order, so a boltfile.Loader can
// write them as finished pages. BenchmarkFile/new/copy shows the gain over bbolt's transactions.
type loading struct {
	// loader writes the revisions of bucket Key to the new file. It is nil once it has passed loadUpTo. If bucket Key
	// is too small to have pages of its own, no loader is used.
	loader *boltfile.Loader
	// loadUpTo is the last revision at the start of the copy. The loader can only append pages. If it followed the
	// writes of clients while compactions delete as much, the copy could become larger than the original.
	loadUpTo []byte
}

// loadFrom passes the next revisions to the loader. After the last one, it completes the file.
func (c *copier) loadFrom(source *sharedTx) (moved int, err error) {
	from := &c.revisions
	for from.Resume(source.buckets[schema.Key], source.file, c.job.Size()); from.InChunk(); from.Next() {
		if from.Value == nil {
			return 0, boltfile.Corruptf("unexpected bucket %q in bucket %s", from.Key, schema.Key.Name())
		}
		c.loader.Add(from.Key, from.Value)
		moved++
	}
	if err := c.writePages(); err != nil {
		return 0, err
	}
	// The loader cannot delete, so the journal only grows while it works, and a full journal stops compactions. Near
	// the quota, they cannot wait, so bbolt takes over early.
	blocksCompaction := c.journal.full() && c.b.quotaHeadroom() < c.total-c.copied()
	if from.AtEnd() || blocksCompaction || bytes.Compare(from.Key, c.loadUpTo) > 0 {
		err = c.finishLoading()
	}
	return moved, err
}

// writePages sends the new pages of the loader to the disk. A spare processor reads the next chunk meanwhile.
func (c *copier) writePages() error {
	write := c.loader.Take()
	return c.beside.Do(func() error {
		if err := write(); err != nil {
			return err
		}
		return vfs.StartWriteBack(c.file)
	})
}

// finishLoading completes the file that the loader has written, and opens it as a bbolt database.
func (c *copier) finishLoading() error {
	if err := c.beside.Wait(); err != nil {
		return err
	}
	if err := c.loader.Finish(schema.Key.Name()); err != nil {
		return err
	}
	c.loader = nil
	return c.open()
}
