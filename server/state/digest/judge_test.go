package digest

import (
	"fmt"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name, hashes string // one character for each member; "-" does not answer
		agreed       []uint64
		want         string
	}{
		{"equal", "aaa", nil, "[] [1 2 3]"},
		{"one is missing", "aa-", nil, "[] []"},
		{"one has changed", "aab", []uint64{1, 2, 3}, "[{users [3] true}] [1 2 3]"},
		{"never equal", "aab", nil, "[{users [3] false}] []"},
		{"salts of etcd 3.4", "abc", nil, "[{users [] false}] []"},
		{"one against one", "ab-", []uint64{1, 2, 3}, "[{users [] true}] [1 2 3]"},
		{"a new member", "aab", []uint64{1, 2}, "[{users [3] false}] [1 2]"},
		{"new members outvote the old one", "abb", []uint64{1}, "[{users [1] false}] [1]"},
	} {
		digests := map[uint64]Digest{}
		for i, hash := range c.hashes {
			if hash != '-' {
				digests[uint64(i+1)] = Digest{"users": uint64(hash)}
			}
		}
		found, agreements := Judge(digests, len(c.hashes), []*schedulepb.Agreement{{Part: "users", Members: c.agreed}})
		if got := fmt.Sprint(found, agreements[0].Members); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
