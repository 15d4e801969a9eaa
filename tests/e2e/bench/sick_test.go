package main

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// From the fifth second on, puts get no answer.
func TestOutageUntilTheEnd(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		started := time.Now()
		o := measureOutage(t.Context(), func(ctx context.Context, op clientv3.Op) error {
			if op.IsPut() && time.Since(started) >= 5*time.Second {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		if o.failed != 400 || o.late != 300 || o.withoutPut != 20050*time.Millisecond || o.waits.quantile(90) < 4990 {
			t.Errorf("the outage is %+v, with a p90 of %v ms", o, o.waits.quantile(90))
		}
	})
}
