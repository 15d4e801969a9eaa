package main

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// keptRevisions is the number of revisions that each compaction of the row kept deletes.
const keptRevisions = 10_000

// kept measures whether the duration of a compaction depends on the number of keys that it keeps.
func (b *bench) kept(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error {
		for _, keys := range []int{keptRevisions, max(b.keys, keptRevisions)} {
			if err := b.compactAmong(ctx, server, keys); err != nil {
				return err
			}
		}
		return nil
	})
}

// compactAmong overwrites keys and compacts, three times. The old revisions of scattered keys are at first spread over
// the whole file, so bbolt has to rewrite a page for each. The next time, they are next to each other.
func (b *bench) compactAmong(ctx context.Context, server contender, keys int) error {
	c, err := b.startFilled(ctx, server, sustainedLoad{members: 1, keys: keys, valueBytes: valueBytes})
	if err != nil {
		return err
	}
	defer c.remove()
	operator, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer operator.Close()
	row, value := fmt.Sprintf("compaction of %d revisions, %d keys", keptRevisions, keys), make([]byte, valueBytes)
	for _, step := range []struct {
		metric string
		apart  int
	}{
		{"neighboring keys, ms", 1},
		{"scattered keys, ms", keys / keptRevisions},
		{"the same keys again, ms", keys / keptRevisions},
	} {
		err := inParallel(ctx, c, 100, keptRevisions, func(ctx context.Context, client *clientv3.Client, i int) error {
			_, err := client.Put(ctx, keyName("many", i*step.apart), string(value))
			return err
		})
		if err != nil {
			return err
		}
		status, err := operator.Status(ctx, c.endpoints[0])
		if err != nil {
			return err
		}
		routine.Sleep(ctx, time.Second)
		start := time.Now()
		if _, err := operator.Compact(ctx, status.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
			return err
		}
		b.record(server, row, step.metric, float64(time.Since(start).Microseconds())/1000)
	}
	return nil
}
