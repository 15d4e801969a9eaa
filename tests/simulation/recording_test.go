package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/models"
	"github.com/upkeep-kv/upkeep/tests/models/members"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestRecordings runs short simulations in which links and members fail. It records the steps of the members, and checks that the formal
// model of raft and linearizable reads allows them.
func TestRecordings(t *testing.T) {
	seed, only := longrun.Seed(t)
	runs := uint64(1)
	if longrun.Asked(t) && !only {
		runs = 20
	}
	for end := seed + runs; seed < end; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			recording := models.Recorder{Endless: true}
			virtual.Test(t, func(t *testing.T) { record(t, seed, &recording) })
			recording.Replay(t, models.ReadIndex, members.Founded)
		})
	}
}

func record(t *testing.T, seed uint64, recording *models.Recorder) {
	rng := rand.New(rand.NewPCG(seed, 2))
	c := cluster.Start(t, append(members.Recorded(recording), cluster.Seed(seed))...)
	ctx, cancel := context.WithCancel(t.Context())
	var reads sync.WaitGroup
	defer reads.Wait()
	defer cancel()
	for _, m := range c.Members() {
		client := m.Client()
		reads.Go(func() {
			for ctx.Err() == nil {
				once, done := context.WithTimeout(ctx, 20*time.Second)
				_, _ = client.Get(once, "k") // fails while the member is cut off
				done()
				time.Sleep(time.Second)
			}
		})
	}
	// A forwarded write is lost if its connection times out just as the network heals, so the client repeats it.
	write := func() {
		c.Wait("a write to succeed", func() bool {
			_, err := c.Client().Put(ctx, "k", "v")
			return err == nil
		})
	}
	for range 12 {
		m, other := c.Member(rng.IntN(3)), c.Member(rng.IntN(3))
		switch rng.IntN(6) {
		case 0:
			c.Partition(m)
		case 1:
			c.Mute(m, other)
		case 2:
			c.LoseMessages(m, other)
		case 3:
			c.Heal()
			c.MoveLeader(m)
		case 4:
			m.Kill()
			c.Heal()
			write()
			m.Restart()
		default:
			c.Heal()
			write()
		}
		time.Sleep(time.Duration(rng.IntN(20)) * time.Second)
	}
	c.Heal()
}
