package watch

import (
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// replacedStore makes reads wait, as a store does while it is replaced.
type replacedStore struct{ Store }

func (replacedStore) PrevKV(key []byte, rev int64) *mvccpb.KeyValue {
	time.Sleep(time.Second)
	return &mvccpb.KeyValue{Key: key, ModRevision: rev}
}

// Two streams need the same previous pair. Virtual time must pass while one of them waits for the other.
func TestStreamsWaitForSlowPreviousPair(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		event := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), CreateRevision: 2, ModRevision: 3}}
		h, b := &Hub{store: replacedStore{}}, newBatch(&interest{prevKV: 1}, []*mvccpb.Event{event}, 3)
		var streams sync.WaitGroup
		for range 2 {
			streams.Go(func() {
				if events, ok := b.withPrev(h); !ok || events[0].PrevKv.GetModRevision() != 2 {
					t.Errorf("got %v, %v; want the pair of revision 2", events, ok)
				}
			})
		}
		streams.Wait()
	})
}
