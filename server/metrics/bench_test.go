package metrics

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkScrape renders the metrics, for about as many methods as a member has.
func BenchmarkScrape(b *testing.B) {
	m := New(prometheus.NewRegistry(), false)
	for i := range 60 {
		m.DeclareMethod("unary", "etcdserverpb.KV", fmt.Sprint("Method", i))
	}
	handler := m.Handler()
	scrape := func() {
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil))
	}
	scrape() // creates the series
	proctime.Loop(b, nil, scrape)
}
