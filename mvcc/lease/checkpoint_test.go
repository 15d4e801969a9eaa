package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The log stalls with the cancellation of a checkpoint, until the lease has expired and its revocation is proposed.
// Applying the cancellation must not allow further renewals, because the revocation follows.
func TestLateCancellationRevivesNoLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := disk{}
		l := openFake(t, d, Config{CheckpointEnabled: true})
		defer l.Close()
		if _, err := l.Grant(d, 7, 600); err != nil {
			t.Fatal(err)
		}
		l.Checkpoint(d, 7, 10)
		l.Promote(2, time.Second)
		<-l.Expired()
		l.Checkpoint(d, 7, 0)
		if ttl, err := l.Renew(t.Context(), 7); !errors.Is(err, ErrNotFound) {
			t.Errorf("renewing the expired lease returned %d, %v", ttl, err)
		}
	})
}
