package digest

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/mvcc"
)

// Content returns one hash of the current keys, the compacted revision, the leases, the users and the alarms. It does
// not depend on the program that has written the database, or on a running compaction. No entries may be applied
// meanwhile.
func Content(b *backend.Backend, store *mvcc.Store) (uint64, error) {
	view := b.AppliedView()
	d := Digest{}
	err := d.addBuckets(view)
	view.Close()
	if err != nil {
		return 0, err
	}
	delete(d, members) // the cluster ID covers them
	delete(d, removedMembers)
	hash := sha256.New()
	fmt.Fprint(hash, store.CompactRevision(), d) // maps are printed in the order of their keys
	all := []byte{0}
	_, err = store.Encoded(context.Background(), all, all, mvcc.RangeOptions{}, func(pair []byte) { hash.Write(pair) })
	return binary.BigEndian.Uint64(hash.Sum(nil)), err
}
