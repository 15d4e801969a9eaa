package maintenance

import (
	"context"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
)

// ledCluster is a CallView in which nothing keeps a call from its turn.
type ledCluster struct{}

func (ledCluster) HasLeader() bool             { return true }
func (ledCluster) CheckLog() error             { return nil }
func (ledCluster) Busy(context.Context) string { return "" }

type leaderlessCluster struct{ ledCluster }

func (leaderlessCluster) HasLeader() bool { return false }

// busyCluster has a member that is under maintenance whenever busy returns its name.
type busyCluster struct {
	ledCluster
	busy func(context.Context) string
}

func (c busyCluster) Busy(ctx context.Context) string { return c.busy(ctx) }

// changingCluster can lose its leader, and need a plain log.
type changingCluster struct {
	ledCluster
	leaderless, plain atomic.Bool
}

func (c *changingCluster) HasLeader() bool { return !c.leaderless.Load() }

func (c *changingCluster) CheckLog() error {
	if c.plain.Load() {
		return schedule.ErrPlainLog
	}
	return nil
}

func defragIn(view CallView) Asked {
	return Asked{Kind: schedulepb.Kind_DEFRAG, Reason: "asked", View: view}
}
