package backend

import (
	"context"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
)

// The results of Census and Page. Package boltfile documents their fields.
type (
	Census       = boltfile.Census
	BucketCensus = boltfile.BucketCensus
	CellCensus   = boltfile.CellCensus
	Page         = boltfile.Page
	PageElement  = boltfile.PageElement
	PageMetaData = boltfile.PageMetaData
)

// The values of Page.Kind.
const (
	PageMeta     = boltfile.PageMeta
	PageBranch   = boltfile.PageBranch
	PageLeaf     = boltfile.PageLeaf
	PageOverflow = boltfile.PageOverflow
	PageFreeList = boltfile.PageFreeList
	PageFree     = boltfile.PageFree
)

// Census visits every page and counts it. It also divides the file into about the given number of parts,
// the cells, and counts the pages in each. If cells is 0, this is omitted.
//
// The pages are visited in chunks, each in a short transaction, so that the file can reuse its pages
// meanwhile. Pages that change during the census may be counted as they were before the change.
func (b *Backend) Census(ctx context.Context, cells int) (Census, error) {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return Census{}, err
	}
	defer done()
	job := b.cfg.Pace.Start(dbfile.CensusSizes)
	defer job.Close()
	var counted *boltfile.Counter
	for of := (*handle)(nil); ; {
		shared, err := b.pin()
		if err != nil {
			return Census{}, err
		}
		if shared.handle != of { // a defragmentation has replaced the file, so start again
			of, counted = shared.handle, boltfile.NewCounter(cells)
		}
		whole := false
		err = dbfile.Catch(func() (err error) {
			whole, err = counted.Chunk(shared.tx, shared.file, job.Size())
			return err
		})
		free := int64(shared.handle.db.Stats().FreePageN)
		shared.unref()
		if err != nil {
			return Census{}, err
		}
		if whole {
			return counted.Census(free), nil
		}
		if err := job.Rest(ctx); err != nil {
			return Census{}, err
		}
	}
}

// Page returns the page with the given ID and up to limit of its elements, starting at index skip.
// If the file has no such page, the error is ErrNoPage.
func (b *Backend) Page(ctx context.Context, id uint64, skip, limit int) (Page, error) {
	ctx, done, err := b.jobs.start(ctx)
	if err != nil {
		return Page{}, err
	}
	defer done()
	shared, err := b.pin()
	if err != nil {
		return Page{}, err
	}
	defer shared.unref()
	var page Page
	err = dbfile.Catch(func() (err error) {
		page, err = boltfile.Show(ctx, shared.tx, shared.file, id, skip, limit)
		return err
	})
	return page, err
}
