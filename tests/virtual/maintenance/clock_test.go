package maintenance

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A new leader keeps the history of the retention window, whether its clock is ahead or behind.
func TestRetentionUnderClocksThatDiffer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second), cluster.Retention(time.Hour))
		write := func(minutes int) {
			for minute := range minutes {
				c.Put("k", fmt.Sprint(minute))
				time.Sleep(time.Minute)
			}
		}
		// historyMinutes returns for how many minutes the history goes back. There is one revision per minute.
		historyMinutes := func() int64 {
			resp, err := c.Client().HashKV(context.Background(), c.Leader().ClientURL(), 0)
			if err != nil {
				t.Fatal(err)
			}
			return resp.Header.Revision - max(resp.CompactRevision, 1)
		}
		write(90)
		const little, much = 5 * time.Minute, 8 * time.Hour
		for _, ahead := range []time.Duration{little, 2 * little, much, -much, 1000 * much, 0} {
			next := c.Follower()
			next.SetClock(ahead)
			c.MoveLeader(next)
			write(10)
			if n := historyMinutes(); n < 59 || n > 67 {
				t.Errorf("a leader whose clock is %v ahead has kept %d minutes of history, want an hour", ahead, n)
			}
		}
		write(90)
		if n := historyMinutes(); n > 67 {
			t.Errorf("%d minutes of history are kept, want an hour", n)
		}
	})
}

// TestWrongClockIsNamed checks that every member reports which member has a wrong clock, and that the leader logs this
// once.
func TestWrongClockIsNamed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logged := observer.New(zapcore.InfoLevel)
		c := cluster.Start(t, cluster.Logger(zap.New(core)))
		problems := func(m *cluster.Member) string {
			status, err := upkeeppb.NewUpkeepClient(m.Client().ActiveConnection()).Status(t.Context(), &upkeeppb.StatusRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return strings.Join(status.Problems, "; ")
		}
		for _, wrong := range []*cluster.Member{c.Follower(), c.Leader()} {
			wrong.SetClock(-8 * time.Hour)
			time.Sleep(5 * time.Minute)
			for _, m := range c.Members() {
				if got := problems(m); !strings.HasPrefix(got, "the clock of "+wrong.Name+" is 8h0m0s behind the others': ") {
					t.Errorf("%s is behind, and the problems by %s are: %s", wrong.Name, m.Name, got)
				}
			}
			wrong.SetClock(0)
			time.Sleep(5 * time.Minute)
			if got := problems(wrong); got != "" {
				t.Errorf("all clocks are right, and the problems are: %s", got)
			}
			for _, message := range []string{"the clock of a member differs from the others'", "the clock of a member agrees with the others' again"} {
				if n := logged.FilterMessage(message).FilterField(zap.String("member", wrong.Name)).Len(); n != 1 {
					t.Errorf("%q is %d times in the log, want once", message, n)
				}
			}
		}
	})
}
