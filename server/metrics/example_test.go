package metrics_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/metrics"
)

func Example() {
	m := metrics.New(prometheus.NewRegistry(), false)
	m.Identify(metrics.Identity{MemberID: 0xa, Version: "3.7.3"})
	// Events are reported, and values are read at each scrape.
	observer := raftnode.Observer{ProposalFailed: m.ProposalFailed}
	metrics.Level(m, "etcd_mvcc_db_total_size_in_bytes", "Size of the database.", func() int64 { return 20480 })

	observer.ProposalFailed()
	scrape := httptest.NewRecorder()
	m.Handler().ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(scrape.Body.String()) {
		if strings.HasPrefix(line, "etcd_server_proposals_failed_total") || strings.HasPrefix(line, "etcd_mvcc_db_total_size_in_bytes ") {
			fmt.Print(line)
		}
	}
	// Output:
	// etcd_mvcc_db_total_size_in_bytes 20480
	// etcd_server_proposals_failed_total 1
}
