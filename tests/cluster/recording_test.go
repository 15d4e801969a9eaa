package cluster_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/models"
	"github.com/upkeep-kv/upkeep/tests/models/members"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestPlainLogFitsModel records the steps of a cluster while one client requests a plain log and others write. The
// model of the plain log must allow these steps.
func TestPlainLogFitsModel(t *testing.T) {
	var recording models.Recorder
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, append(members.Recorded(&recording), lateCommits)...)
		var writing sync.WaitGroup
		write := func() {
			client := c.Leader().NewClient()
			for n := range 6 {
				writing.Go(func() {
					if _, err := client.Put(ctx, fmt.Sprint("k", n), "v"); err != nil {
						t.Error(err)
					}
				})
			}
		}
		write()
		writing.Wait()
		write()
		asked := c.Follower()
		r, err := asked.UpkeepClient().SetPlainLog(ctx, &upkeeppb.SetPlainLogRequest{Plain: true})
		if err != nil || len(r.NotReady) > 0 {
			t.Fatal(r, err)
		}
		recording.Step(models.Step{Kind: models.Switched, Member: asked.Server().ID()})
		write()
		writing.Wait()
		// All members restart together. One at a time, they could need three elections, and with a few split votes more terms than
		// the model has.
		for _, m := range c.Members() {
			id := m.Server().ID()
			m.Kill()
			recording.Step(models.Step{Kind: models.Adopted, Member: id})
		}
		for _, m := range c.Members() {
			m.Launch()
		}
		write()
		writing.Wait()
		time.Sleep(time.Second)
	})
	recording.Replay(t, models.PlainLog, members.Founded)
}
