package worker

import (
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start returns a cluster and two workers, of which the first one leads.
func start(t *testing.T) (etcd *upkeeptest.Cluster, a, b *Worker) {
	t.Helper()
	etcd = upkeeptest.Start(t)
	worker := func(name string) *Worker {
		w, err := Start(t.Context(), etcd.Client(name))
		check(t, err)
		t.Cleanup(func() { w.Close() })
		return w
	}
	return etcd, worker("a"), worker("b")
}

func mustLead(t *testing.T, w *Worker) {
	t.Helper()
	if leads, err := w.Leads(t.Context()); !leads {
		t.Fatalf("the worker does not lead: %v", err)
	}
}

func mustClaim(t *testing.T, w *Worker, want string) {
	t.Helper()
	if job, err := w.Claim(t.Context()); job != want || err != nil {
		t.Fatalf("claimed %q, want %q: %v", job, want, err)
	}
}

func TestTakesOverAfterACrash(t *testing.T) {
	etcd, a, b := start(t)
	mustLead(t, a)
	etcd.Kill("leader")
	etcd.Crash("a")
	etcd.Advance(time.Minute)
	mustLead(t, b)
}

func TestKeepsLeadingWhenAnotherMemberLeads(t *testing.T) {
	etcd, a, _ := start(t)
	etcd.Expect("election")
	etcd.Lead("follower")
	etcd.Advance(time.Minute)
	mustLead(t, a)
}

func TestJobOfACrashedWorkerIsClaimedAgain(t *testing.T) {
	etcd, a, b := start(t)
	check(t, a.Submit(t.Context(), "report"))
	mustClaim(t, a, "report")
	etcd.CrashOwner("claims/report")
	etcd.AdvanceUntil("key-gone", upkeeptest.Key("claims/report"))
	mustClaim(t, b, "report")
}

// TestRecipeLostLease checks that an isolated worker cannot finish its job. It is in docs/testing-maintenance.md.
func TestRecipeLostLease(t *testing.T) {
	etcd, a, b := start(t)
	check(t, a.Submit(t.Context(), "report"))
	mustClaim(t, a, "report")
	etcd.Isolate("a")
	etcd.AdvanceUntil("key-gone", upkeeptest.Key("claims/report")) // takes a TTL of real time
	mustClaim(t, b, "report")
	etcd.Heal()
	check(t, a.Finish(t.Context(), "report"))
	if jobs, err := b.Jobs(t.Context()); !slices.Equal(jobs, []string{"report"}) {
		t.Errorf("the jobs are %q: %v", jobs, err)
	}
}

func TestLostAnswerDoesNotLoseTheClaim(t *testing.T) {
	etcd, a, _ := start(t)
	check(t, a.Submit(t.Context(), "report"))
	etcd.Fail("lost-answer", upkeeptest.Prefix("claims/"))
	mustClaim(t, a, "report")
}

func TestWaitsForAJobDespiteCompactions(t *testing.T) {
	etcd, a, b := start(t)
	etcd.Fail("compacted", upkeeptest.Count(3))
	submitted := make(chan error, 1)
	time.AfterFunc(20*time.Millisecond, func() { submitted <- a.Submit(t.Context(), "report") })
	mustClaim(t, b, "report")
	check(t, <-submitted)
}
