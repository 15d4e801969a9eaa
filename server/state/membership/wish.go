package membership

import (
	"encoding/json"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// PlainLogWish records whether a client has requested a plain log, which contains only entries that etcd understands. Such a request
// applies even if all members run Upkeep.
//
// Members that run etcd do not store the request. If a member receives its state from one of them, it loses the request. Therefore each
// member that runs Upkeep repeats the request whenever it publishes its attributes. Of two requests, the one with the later Time wins.
type PlainLogWish struct {
	// Time is when the request was made, in nanoseconds since the Unix epoch, by the clock of the member that
	// received it. It is 0 if there was no request.
	Time  int64 `json:"time"`
	Plain bool  `json:"plain"`
}

// PlainLogWish returns the latest request.
func (c *Cluster) PlainLogWish() PlainLogWish {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.mu.wish
}

// SetPlainLogWish records the request of a client, unless a request with the same or a later time is already recorded.
func (c *Cluster) SetPlainLogWish(batch Batch, wish PlainLogWish) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wish.Time <= c.mu.wish.Time {
		return
	}
	c.mu.wish = wish
	c.notePlainLocked()
	// Marshal cannot fail for a struct of numbers and booleans.
	value, _ := json.Marshal(wish)
	batch.Put(schema.Upkeep, []byte(schema.UpkeepPlainLog), value)
}
