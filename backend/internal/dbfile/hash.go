package dbfile

import (
	"bufio"
	"context"
	"hash/crc32"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// hashSizes limits the size of one chunk of a hash, in bytes of keys and values.
var hashSizes = pace.Sizes{First: 1 << 20, Most: 16 << 20}

// hashBufferBytes is the size of the blocks that are hashed. A CRC of long blocks is so much faster than one of single
// keys and values that it pays for the copy.
// BenchmarkFile/new/hash/warm in package backend shows the gain.
const hashBufferBytes = 16 << 10

// Hash hashes a whole file. It works in chunks, and rests between them for as long as the
// governor demands. It omits the keys for which skip returns true. If skip returns true for the
// empty key, the whole bucket is omitted.
func Hash(
	ctx context.Context, g *pace.Governor, tx *bolt.Tx, file *os.File, skip func(bucket, key string) bool,
) (uint32, error) {
	crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	hashed := bufio.NewWriterSize(crc, hashBufferBytes) // never fails
	job := g.Start(hashSizes)
	defer job.Close()
	c := Cursor{Budget: job.Size()}
	defer c.Close()
	err := tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
		if bucket == nil || skip(string(name), "") {
			return nil
		}
		hashed.Write(name)
		whole := string(name) == schema.Key.Name()
		c.Rewind()
		for c.Resume(bucket, file, c.Budget); !c.AtEnd(); c.Next() {
			if !c.InChunk() {
				if err := job.Rest(ctx); err != nil {
					return err
				}
				c.Budget = job.Size()
			}
			if whole || !skip(string(name), string(c.Key)) {
				hashed.Write(c.Key)
				hashed.Write(c.Value)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	hashed.Flush()
	return crc.Sum32(), nil
}
