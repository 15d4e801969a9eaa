package uneven

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Budget delays writes, so that the data and the history of a time window take at most Bytes in a defragmented file.
// That content is the data at the start of the window, and all writes since then.
type Budget struct {
	Bytes  int64
	Window time.Duration

	recent  []sent
	written int64 // by the recent writes
}

type sent struct {
	at                time.Time
	bytes, dataBefore int64
}

// Send executes a write as soon as it fits.
func (b *Budget) Send(ctx context.Context, client *clientv3.Client, w Write) error {
	b.written += w.Bytes
	for len(b.recent) > 0 && float64(b.recent[0].dataBefore+b.written) > w.packedFill*float64(b.Bytes) {
		if err := routine.Sleep(ctx, time.Until(b.recent[0].at.Add(b.Window))); err != nil {
			return err
		}
		b.written, b.recent = b.written-b.recent[0].bytes, b.recent[1:]
	}
	err := w.Send(ctx, client)
	b.recent = append(b.recent, sent{time.Now(), w.Bytes, w.dataBefore})
	return err
}
