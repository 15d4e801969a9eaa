package integrity

import (
	"context"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// compactedCluster has members with the IDs from 1 on, of which the first one compares.
type compactedCluster struct {
	Cluster
	compacted []int64
	caughtUp  []uint64
	meanwhile func(compacted []int64) // if not nil, it is called at the end of CaughtUp
	alarms    []uint64
}

func (c *compactedCluster) Current(context.Context) (int64, error) { return 100, nil }
func (c *compactedCluster) CompactRevision() int64                 { return c.compacted[0] }

func (c *compactedCluster) Members() []Participant {
	return []Participant{{ID: 1}, {ID: 2}, {ID: 3}}[:len(c.compacted)]
}

func (c *compactedCluster) CaughtUp(context.Context) []uint64 {
	if c.meanwhile != nil {
		c.meanwhile(c.compacted)
	}
	return c.caughtUp
}

func (c *compactedCluster) Hash(_ context.Context, m Participant, _ int64) Answer {
	return Answer{Member: m, Hash: Hash{Revision: 100, CompactRevision: c.compacted[m.ID-1]}}
}

func (c *compactedCluster) RaiseCorrupt(_ context.Context, member uint64) error {
	c.alarms = append(c.alarms, member)
	return nil
}

func TestOtherCompactedRevision(t *testing.T) {
	all := []uint64{1, 2, 3}
	for name, c := range map[string]struct {
		compacted        []int64
		caughtUp, alarms []uint64
		meanwhile        func([]int64)
	}{
		"higher":          {[]int64{-1, -1, 5}, all, []uint64{3}, nil},
		"lower":           {[]int64{5, 3, 5}, all, []uint64{2}, nil},
		"the leader":      {[]int64{5, 3, 3}, all, []uint64{1}, nil},
		"no majority":     {[]int64{5, 3}, all, []uint64{0}, nil},
		"a member lags":   {[]int64{5, 5, 3}, all[:2], nil, nil},
		"a majority lags": {[]int64{5, 3, 3}, all[:1], nil, nil},
		"it catches up":   {[]int64{5, 5, 3}, all, nil, func(c []int64) { c[2] = 5 }},
		"new compactions": {[]int64{5, 5, 4}, all, nil, func(c []int64) { c[0]++; c[1]++; c[2]++ }},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				cluster := &compactedCluster{compacted: c.compacted, caughtUp: c.caughtUp, meanwhile: c.meanwhile}
				checker := StartChecker(cluster, Config{})
				defer checker.Close()
				err := checker.compareNow(t.Context())
				if !slices.Equal(cluster.alarms, c.alarms) || (err != nil) != (c.alarms == nil) {
					t.Errorf("the check returns %v, with alarms for %v, want %v", err, cluster.alarms, c.alarms)
				}
			})
		})
	}
}
