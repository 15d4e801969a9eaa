package engine

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// ErrUnconfirmed is the answer to the first of the two commands that delete the data of a user.
var ErrUnconfirmed = verbs.Conflict("to confirm, enter it again within a minute")

// resetsPerCollection limits the memory of a long test suite. The runtime refers to a sync.Pool, and so to the member
// that contains it, until the second garbage collection after its last use. Discarded members therefore count as live
// memory, which postpones the next collection, which then finds even more of them.
const resetsPerCollection = 10

// reset gives the next test a new cluster on the same ports. Deleting the keys would be faster, but the next test would
// inherit the revision, the compaction, the file and the schedule of maintenance.
func reset(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	if c.settings.KeepsData {
		if err := c.mayDeleteData(ctx); err != nil {
			return "", err
		}
	}
	c.bubble.SetSpeed(c.settings.Speed)
	// Only a user looks at the messages. For a program, delayed messages would hold up watch events while the clock is
	// frozen.
	c.messages.Reset(!command.FromProgram)
	c.path.Reset()
	c.roles.Forget()
	c.files.forgetSnapshots()
	for len(c.addedFlags) > 0 {
		c.dropLastFlags()
	}
	if err := c.found(ctx); err != nil {
		return "", err
	}
	if c.resets++; c.resets%resetsPerCollection == 0 {
		runtime.GC()
	}
	if c.beginTest(ctx); c.settings.From != "" {
		return "the cluster has the data of its source again", nil
	}
	return "the cluster is empty", nil
}

// mayDeleteData returns an error unless the user has confirmed a reset, and the new cluster could take backups.
func (c *Cluster) mayDeleteData(ctx context.Context) error {
	if err := c.backups.checkUnused(ctx, c.flags.Load().Upkeep.BackupTo); err != nil {
		return err
	}
	if time.Since(c.resetAsked) > time.Minute {
		c.resetAsked = time.Now()
		return fmt.Errorf("reset deletes all data of the cluster in %s, and ends any backups that its maintenance "+
			"policy has set up; %w", c.settings.DataDir, ErrUnconfirmed)
	}
	c.resetAsked = time.Time{}
	return nil
}

// found starts a new cluster, with the data of Settings.From if there are any.
func (c *Cluster) found(ctx context.Context) error {
	c.founded = time.Now()
	return c.replace(ctx, func(ctx context.Context, founders []fleet.Place) (err error) {
		if !c.settings.KeepsData {
			c.backups.vacate(ctx)
		}
		if c.settings.From != "" {
			_, err = Restore(ctx, c.settings.From, 0, founders)
		}
		return err
	})
}

// replace starts a new cluster on the same ports. The faults of clients remain. It calls prepare while no member runs.
func (c *Cluster) replace(ctx context.Context, prepare func(ctx context.Context, founders []fleet.Place) error) error {
	defer c.path.HoldArrivals()()
	return c.fleet.Replace(ctx, func(founders []*fleet.Member) error {
		c.path.CloseAfter(len(founders))
		// The members have no data at this point, so an interruption must not end a restore.
		return prepare(context.WithoutCancel(ctx), fleet.Places(founders))
	})
}

// beginTest begins a new timeline, and a new recording if failures are recorded.
func (c *Cluster) beginTest(ctx context.Context) {
	processes := c.bubble.RealTime()
	if !processes && !c.settings.BeginAtOnce {
		time.Sleep(heartbeat - time.Since(c.founded)%heartbeat) // so that an election takes a whole election timeout
	}
	began := diagnosis.Fact{
		Kind: diagnosis.Began, LikeEtcd: c.settings.LikeEtcd || processes, RealTime: processes || c.settings.Speed > 0,
	}
	for number := 1; number <= c.settings.Members; number++ {
		began.Members = append(began.Members, fleet.NameOf(number))
	}
	c.test.Reset(began)
	c.stoodBefore = c.bubble.Standstill()
	c.path.Faults.BeginTest()
	c.disturber.reset()
	if len(c.settings.Schedule) > 0 {
		c.test.Timeline.Note(history.ByCluster, "the schedule of faults is %s", c.settings.Schedule)
	}
	if c.settings.RecordDir != "" {
		c.messages.Recorder.Restart()
	}
	for _, m := range c.status(ctx).Members {
		if m.Role == "leader" {
			c.test.Timeline.Note(m.Name, "leads")
		}
	}
}
