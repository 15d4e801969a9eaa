package clientpath_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/internal/routine"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func frozenAlone(s *engine.Settings) {
	FrozenPatiently(s)
	s.Members = 1
}

// awaitTimeline polls until the timeline contains a text, or until a request would time out.
func awaitTimeline(t *testing.T, c *engine.Cluster, text string) {
	t.Helper()
	for ctx := Request(t); !strings.Contains(Do(t, c, "timeline"), text) && ctx.Err() == nil; {
		time.Sleep(10 * time.Millisecond)
	}
}

// TestLossDuringJump cuts off a client whose TTL is too long for real time. Its next renewal is due after the timeout
// of the test, so only the cluster can tell it of the loss.
func TestLossDuringJump(t *testing.T) {
	t.Parallel()
	var cases sync.WaitGroup // they mostly wait
	defer cases.Wait()
	for _, verb := range []string{"isolate", "disconnect"} {
		cases.Go(func() {
			t.Run(verb, func(t *testing.T) {
				c, other := Start(t, frozenAlone)
				a := Named(t, c, "a")
				_, lost := keepAliveFor(t, a, "short", 1200)
				_, alsoLost := keepAliveFor(t, a, "long", 3600)
				Do(t, c, verb+" a")
				if Do(t, c, "advance 21m"); Count(t, other, "short") != 0 || routine.Closed(lost) {
					t.Fatal("the lease has not expired, or its client is not cut off")
				}
				Do(t, c, "heal")
				if routine.Await(Request(t), lost) != nil {
					t.Error("the client has not learned of its loss")
				}
				if Count(t, other, "long") != 1 || routine.Closed(alsoLost) {
					t.Error("the other lease has not survived")
				}
				timeline := Do(t, c, "timeline")
				HasLines(t, timeline, `lets time jump while a is cut off.*20m0s exceeds 30s`, `waits for a to learn`)
				if strings.Contains(timeline, "no longer waits") {
					t.Error(timeline)
				}
			})
		})
	}
}

// TestHealWaitsForNextRenewal has a client without a stream, which can learn of its loss only by asking.
func TestHealWaitsForNextRenewal(t *testing.T) {
	t.Parallel()
	c, _ := Start(t, frozenAlone)
	a := Named(t, c, "a keep=renewed")
	lease := Must(a.Grant(Request(t), 300)).ID
	Must(a.KeepAliveOnce(Request(t), lease))
	Do(t, c, "isolate a")
	Do(t, c, "advance 6m")
	var healed atomic.Bool
	var healing sync.WaitGroup
	defer healing.Wait()
	healing.Go(func() {
		_, err := Try(t, c, "heal")
		healed.Store(err == nil)
	})
	awaitTimeline(t, c, "waits for a")
	if time.Sleep(100 * time.Millisecond); healed.Load() {
		t.Error("heal has returned before the client has asked")
	}
	if _, err := a.KeepAliveOnce(Request(t), lease); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		t.Errorf("the renewal has ended with %v", err)
	}
}

// TestIsolateAwaitsFirstRenewal isolates a client whose library is about to renew a new lease.
func TestIsolateAwaitsFirstRenewal(t *testing.T) {
	t.Parallel()
	c, _ := Start(t, frozenAlone)
	a := Named(t, c, "a keep=renewed")
	lease := Must(a.Grant(Request(t), 10)).ID
	time.AfterFunc(100*time.Millisecond, func() { _, _ = a.KeepAliveOnce(t.Context(), lease) })
	Do(t, c, "isolate a")
	// The command waits until the renewal has arrived, but only the member's answer slows the clock.
	awaitTimeline(t, c, "slows the clock")
	HasLines(t, Do(t, c, "timeline"), `slows the clock.*because a is cut off`)
}
