package boltfile

import (
	"io"

	bolt "go.etcd.io/bbolt"
)

// LoadPath loads the pages from the root of a bucket to the leaf for a key into the kernel's page cache. It only
// affects the speed, so it ignores errors. file is the file of the bucket.
func LoadPath(bucket *bolt.Bucket, file io.ReaderAt, key []byte) {
	tree := newPages(bucket.Tx(), file)
	id := uint64(bucket.Root())
	for depth := 0; id != 0 && depth <= maxDepth; depth++ {
		pg, err := tree.read(id)
		if err != nil || pg.count == 0 {
			return
		}
		if pg.flags == flagLeaf {
			// The further pages of a long leaf probably belong to other keys.
			if pg.overflow > 0 && pg.overflow < runPages {
				_, _ = file.ReadAt(make([]byte, pg.overflow*tree.size), int64((id+1)*tree.size))
			}
			return
		}
		child, err := pg.childFor(key)
		if err != nil {
			return
		}
		id = pg.element(child).child
	}
}
