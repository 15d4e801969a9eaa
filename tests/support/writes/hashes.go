package writes

import (
	"context"
	"fmt"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// CheckHashes compares the members' histories at a new revision. An older revision may have been compacted. A member
// may then return the hash that it computed during the compaction, which covers more history. etcd does the same.
//
// If the hashes differ, CheckHashes compares them again, up to five times. The reason may be a cancelled compaction
// request that took effect after one member had returned its hash, and before another one did.
func CheckHashes(t testing.TB, c *proc.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	hashes := map[string]bool{}
	all := c.Client()
	defer all.Close()
	for range 5 {
		last, err := all.Put(ctx, "last", "")
		if err != nil {
			t.Fatal(err)
		}
		clear(hashes)
		for _, m := range c.Members {
			client := m.Client()
			defer client.Close()
			if _, err := client.Get(ctx, "last"); err != nil {
				t.Fatal(err)
			}
			hash, err := client.HashKV(ctx, m.ClientURL, last.Header.Revision)
			if err != nil {
				t.Fatal(err)
			}
			hashes[fmt.Sprintf("%d of %d to %d", hash.Hash, hash.CompactRevision, hash.HashRevision)] = true
		}
		if len(hashes) == 1 {
			return
		}
	}
	t.Errorf("the members' histories differ: %v", hashes)
}
