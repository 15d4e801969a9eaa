package limits

import (
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// Page returns the first pairs in [from, end), in their current state. It returns none if the range is empty.
type Page func(ctx context.Context, from, end []byte) ([]*mvccpb.KeyValue, error)

// retryInterval is the delay after a failed attempt to read a page.
const retryInterval = time.Second

// Count counts the keys that existed before a limit was set. It runs until ctx ends.
func (l *Limits) Count(ctx context.Context, page Page) {
	for routine.Await(ctx, l.uncounted) == nil {
		for c := l.nextUncounted(); c != nil; c = l.nextUncounted() {
			// After an error, count all keys again. Those that the census already contains are not counted twice.
			if l.count(ctx, c, page) != nil && routine.Sleep(ctx, retryInterval) != nil {
				return
			}
		}
	}
}

func (l *Limits) nextUncounted() *census {
	if t := l.table.Load(); t != nil {
		for _, e := range t.prefixes {
			if e.census != nil && e.census.counting() {
				return e.census
			}
		}
	}
	return nil
}

// count counts the existing keys for one census. It stops early if the limit was removed or the
// database was replaced.
func (l *Limits) count(ctx context.Context, c *census, page Page) error {
	from, end := c.prefix, keyrange.PrefixEnd(c.prefix)
	for l.uses(c) {
		pairs, err := page(ctx, from, end)
		if err != nil {
			return err
		}
		if len(pairs) == 0 {
			c.complete()
			return nil
		}
		c.add(pairs)
		last := pairs[len(pairs)-1].Key
		from = append(last[:len(last):len(last)], 0)
	}
	return nil
}

func (l *Limits) uses(c *census) bool {
	t := l.table.Load()
	if t == nil {
		return false
	}
	e := t.byPrefix[string(c.prefix)]
	return e != nil && e.census == c
}
