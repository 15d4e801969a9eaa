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

// A member restarts after a checkpoint, becomes the leader, and renews the lease. The next leader has not restarted,
// and must not continue from the checkpoint.
func TestRenewalAfterRestartCancelsCheckpoint(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cfg, restartedDisk, nextDisk := Config{CheckpointEnabled: true}, disk{}, disk{}
		openWithCheckpoint := func(d disk) *Lessor {
			l := openFake(t, d, cfg)
			if _, err := l.Grant(d, 7, 3600); err != nil {
				t.Fatal(err)
			}
			l.Checkpoint(d, 7, 300)
			return l
		}
		openWithCheckpoint(restartedDisk).Close()
		restarted, next := openFake(t, restartedDisk, cfg), openWithCheckpoint(nextDisk)
		defer restarted.Close()
		defer next.Close()

		restarted.Promote(2, time.Second)
		go func() { // replicates one entry, so a second renewal must not need another
			select {
			case due := <-restarted.DueCheckpoints():
				next.Checkpoint(nextDisk, 7, due.Items[0].RemainingTTL)
				restarted.Checkpoint(restartedDisk, 7, due.Items[0].RemainingTTL)
			case <-t.Context().Done():
			}
		}()
		for range 2 {
			if _, err := restarted.Renew(t.Context(), 7); err != nil {
				t.Fatal(err)
			}
		}
		next.Promote(3, time.Second)
		if info, err := next.TimeToLive(7, false); err != nil || info.Remaining < 3600 {
			t.Errorf("the lease was renewed for 3600 s, but the next leader has %+v, %v", info, err)
		}
	})
}

// The leader applies the cancellation of a checkpoint, for a renewal that its predecessor has received.
func TestCancelledCheckpoint(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := disk{}
		l := openFake(t, d, Config{CheckpointEnabled: true})
		defer l.Close()
		if _, err := l.Grant(d, 7, 600); err != nil {
			t.Fatal(err)
		}
		l.Checkpoint(d, 7, 100)
		l.Promote(2, time.Second)
		l.Checkpoint(d, 7, 0)
		select {
		case due := <-l.DueCheckpoints():
			if due.Items[0].RemainingTTL != 301 {
				t.Errorf("the next checkpoint is %+v, want one with 301 s", due.Items)
			}
		case <-time.After(400 * time.Second):
			t.Error("the renewed lease has got no checkpoint within 400 s")
		}

		l.mu.Lock()
		l.leases[7].deadline = time.Now().Add(time.Hour)
		l.mu.Unlock()
		l.Checkpoint(d, 7, 0)
		if info, err := l.TimeToLive(7, false); err != nil || info.Remaining != 3600 {
			t.Errorf("the lease had 3600 s left, and after a renewal, it has %+v, %v", info, err)
		}
	})
}
