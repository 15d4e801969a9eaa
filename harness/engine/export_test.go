package engine

import (
	"context"
	"sync"

	"github.com/upkeep-kv/upkeep/harness/vclock"
)

// The tests are in an external package, because package enginetest imports this one.

const (
	LongestElection = longestElection
	LostRevisions   = lostRevisions

	ResetsPerCollection = resetsPerCollection
)

var (
	Condition     = condition
	SplitFlags    = splitFlags
	ErrNoPassword = errNoPassword
)

func (c *Cluster) Settings() *Settings     { return &c.settings }
func (c *Cluster) Bubble() *vclock.Bubble  { return c.bubble }
func (p *Processes) Noticing() sync.Locker { return &p.noticing }

func (c *Cluster) Command(ctx context.Context, do func(context.Context) (string, error)) (string, error) {
	return c.command(ctx, do)
}

func (c *Cluster) RestoreAll(ctx context.Context, path string, bump int64) (string, error) {
	return c.restoreAll(ctx, path, bump)
}
