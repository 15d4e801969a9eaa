package integrity

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A lone member also refuses a command that meets damage if the client no longer waits for it.
func TestAbandonedCommandMeetsDamage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, m, _ := irreparable(t)
		c.Put("before", "")
		m.DamageValue("precious")
		m.Stall(stall.Log, 2*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := m.Client().Put(ctx, "k", "new", clientv3.WithPrevKV()); err == nil {
			t.Fatal("the request has succeeded")
		}
		time.Sleep(5 * time.Second)
		m.Restart()
		c.Put("later", "")
	})
}
