package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// stored is an API server with its store.
type stored struct {
	*plane
	program string
	kill    func() // the store

	mu   sync.Mutex
	took map[string][]time.Duration // of the successful requests, by method
	late int                        // requests that have failed, or taken more than lateAfter
}

const (
	// startInterval is the time between the starts of two objects' lives. The rate is fixed, so a faster store does not get more requests.
	startInterval = 40 * time.Millisecond
	lateAfter     = time.Second
)

// TestAPIServerWaitsNoLonger compares two API servers that get the same requests at the same time, one with Upkeep and one with etcd. So other
// work on the machine slows both of them down equally. Each object is created, changed, read and deleted. Then both stores are killed three
// times.
func TestAPIServerWaitsNoLonger(t *testing.T) {
	longrun.Only(t)
	upkeep, etcd := &stored{program: proc.Build(t, "upkeep")}, &stored{program: proc.Peer(t, "etcd")}
	both := []*stored{upkeep, etcd}
	for _, s := range both {
		s.plane = newPlane(t)
		s.kill = s.daemon(s.program)
		s.startAPIServer()
	}
	load(both, "warm", 5*time.Second)
	load(both, "steady", 30*time.Second)
	for _, method := range []string{http.MethodPost, http.MethodPatch, http.MethodGet, http.MethodDelete} {
		ours, theirs := upkeep.percentile(method, 50), etcd.percentile(method, 50)
		t.Logf("%-6s median %v with Upkeep, %v with etcd; 99th percentile %v and %v", method, ours, theirs,
			upkeep.percentile(method, 99), etcd.percentile(method, 99))
		if ours > theirs+theirs/10 {
			t.Errorf("%s takes longer with Upkeep", method)
		}
	}

	var loading sync.WaitGroup
	loading.Go(func() { load(both, "killed", 36*time.Second) })
	// The pauses are the schedule of the outages, and wait for no event. Both stores are down for the same 2 s in each third of the load.
	for range 3 {
		time.Sleep(2 * time.Second)
		for _, s := range both {
			s.kill()
		}
		time.Sleep(2 * time.Second)
		for _, s := range both {
			s.kill = s.daemon(s.program)
		}
		time.Sleep(8 * time.Second)
	}
	loading.Wait()
	t.Logf("after three kills, %d requests have failed or were late with Upkeep, and %d with etcd", upkeep.late, etcd.late)
	if upkeep.late > etcd.late+etcd.late/4 { // the API server connects again after a random pause
		t.Error("more requests fail with Upkeep")
	}
}

// load sends requests to the API servers in turn, and replaces their figures.
func load(servers []*stored, name string, length time.Duration) {
	for _, s := range servers {
		s.took, s.late = map[string][]time.Duration{}, 0
	}
	var lives sync.WaitGroup
	defer lives.Wait()
	ticker := time.NewTicker(startInterval / 2)
	defer ticker.Stop()
	for i := range int(length / startInterval * 2) {
		<-ticker.C
		lives.Go(func() { servers[i%2].live(fmt.Sprint(name, "-", i)) })
	}
}

// live sends the requests for one object, which is about as large as a pod. It ends at the first one that fails.
func (s *stored) live(name string) {
	const all = "/api/v1/namespaces/default/configmaps"
	for _, r := range []struct{ method, path, body string }{
		{http.MethodPost, all, fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"a": %q}}`, name, strings.Repeat("x", 3000))},
		{http.MethodPatch, all + "/" + name, `{"data": {"b": "changed"}}`},
		{http.MethodGet, all + "/" + name, ""},
		{http.MethodDelete, all + "/" + name, ""},
	} {
		ctx, cancel := context.WithTimeout(s.t.Context(), lateAfter)
		began := time.Now()
		err := s.call(ctx, r.method, r.path, []byte(r.body), new(struct{}))
		cancel()
		s.record(r.method, time.Since(began), err)
		if err != nil {
			return
		}
	}
}

func (s *stored) record(method string, took time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.late++
		return
	}
	s.took[method] = append(s.took[method], took)
}

func (s *stored) percentile(method string, percent int) time.Duration {
	sorted := slices.Sorted(slices.Values(s.took[method]))
	if len(sorted) == 0 {
		s.t.Fatalf("no %s has succeeded with %s", method, s.program)
	}
	return sorted[len(sorted)*percent/100].Round(10 * time.Microsecond)
}
