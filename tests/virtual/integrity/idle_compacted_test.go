package integrity

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// For the revision of a compaction, members return the hash from before it, unless they have restarted since.
func TestComparisonAtTheCompactedRevision(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t)
		c.Compact(c.Put("filler", "last"))
		time.Sleep(time.Second)
		c.Follower().Restart()
		if ended := check(t, c); ended.State != schedulepb.Run_SUCCEEDED {
			t.Error(ended.Message)
		}
		c.Put("filler", "later") // the check at the end of the test uses the cached hashes
	})
}
