package integrity

import (
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A copy of data that nothing has confirmed would count as a second witness against the member that is down.
func TestCopyDoesNotOutvoteTheSoundMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := precious(t, cluster.Configure(heals))
		sound, crashed, damaged := c.Member(0), c.Member(1), c.Member(2)
		c.MoveLeader(sound)
		diverge(crashed, "precious")
		sound.Stop()
		damaged.DamageValue(strings.Repeat("x", 3000))
		_ = read(t, damaged, "filler")
		time.Sleep(2 * time.Minute)
		sound.Restart()
		time.Sleep(20 * time.Minute)
		if read(t, sound, "k") != nil {
			t.Error("the sound member does not answer")
		}
	})
}
