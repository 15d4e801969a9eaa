package inspect

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// randomChanges returns changes of keys with up to four parts. Some prefixes have many keys, others few.
func randomChanges(random *rand.Rand, n int) (changes []mvcc.Stored) {
	for rev := range n {
		var key strings.Builder
		for part := range 1 + random.IntN(4) {
			if part > 0 {
				key.WriteByte('/')
			}
			fmt.Fprintf(&key, "%c%d", 'a'+part, random.IntN(1+random.IntN(40)))
		}
		if random.IntN(10) == 0 {
			key.WriteByte('/')
		}
		changes = append(changes, mvcc.Stored{
			Key: []byte(key.String()), Rev: revision.Revision{Main: int64(rev + 2)}, Present: random.IntN(2) == 0, Bytes: random.Int64N(1000),
		})
	}
	return changes
}

// TestUsageIsTheSum checks that every key is counted exactly once, even if only a few groups are allowed. Each group must be equal to the
// sum of all changes below its prefix that belong to no other group.
func TestUsageIsTheSum(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 7))
		changes := randomChanges(random, 2000)
		base := [][]byte{nil, []byte("a0"), []byte("a0/")}[seed%3]
		changes = slices.DeleteFunc(changes, func(c mvcc.Stored) bool { return !bytes.HasPrefix(c.Key, base) })
		g := newGroups(base, 1+random.IntN(4))
		if seed%4 > 0 {
			g.maxGroups = 1 + random.IntN(200)
		}
		for i := range changes {
			g.add(&changes[i])
		}
		all, rest := g.largest(1 << 30)
		if rest.Writes != 0 || len(all) > g.maxGroups {
			t.Fatalf("%d groups; %d changes belong to none", len(all), rest.Writes)
		}
		want := map[string]*inspectpb.Usage{}
		for _, u := range all {
			want[string(u.Prefix)] = &inspectpb.Usage{Prefix: u.Prefix, Folded: u.Folded}
		}
		for _, c := range changes {
			u := ownerOf(want, string(c.Key))
			if u == nil {
				t.Fatalf("seed %d: no group for %q", seed, c.Key)
			}
			u.Writes++
			u.ModRevision = c.Rev.Main
			if c.Present {
				u.Keys, u.LiveBytes = u.Keys+1, u.LiveBytes+c.Bytes
			} else {
				u.History, u.HistoryBytes = u.History+1, u.HistoryBytes+c.Bytes
			}
		}
		for i, u := range all {
			if want := want[string(u.Prefix)]; !proto.Equal(u, want) {
				t.Fatalf("seed %d, depth %d, at most %d:\n%v\nwant\n%v", seed, g.initialDepth, g.maxGroups, u, want)
			}
			if i > 0 && u.LiveBytes+u.HistoryBytes > all[i-1].LiveBytes+all[i-1].HistoryBytes {
				t.Errorf("group %q is larger than its predecessor", u.Prefix)
			}
		}
	}
}

// ownerOf returns the group with the longest prefix that contains a key.
func ownerOf(groups map[string]*inspectpb.Usage, key string) *inspectpb.Usage {
	for end := len(key); end >= 0; end-- {
		if u := groups[key[:end]]; u != nil && (end == len(key) || end == 0 || key[end-1] == '/' || end == len("a0")) {
			return u
		}
	}
	return nil
}
