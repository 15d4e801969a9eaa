package cluster_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestWhatOperatorsWatch checks the metrics on which common guards and alerts rely. It needs no etcd, unlike the full
// comparison in tests/e2e/metrics.
func TestWhatOperatorsWatch(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		c := cluster.Start(t, cluster.Logger(zap.New(core)))
		m := c.Follower()
		m.SlowDisk(time.Millisecond) // so that a defragmentation ends while it reports its progress
		for range 12 {
			m.Defrag()
		}
		c.SlowLink(m, c.Leader(), 100*time.Millisecond, 0)
		if _, err := m.Client().Get(t.Context(), "/events/"); err != nil {
			t.Fatal(err)
		}
		page := metricsPage(t, c, m)
		if known := strings.Count(page, "\netcd_network_known_peers{"); known != 3 ||
			!strings.Contains(page, `",Remote="`+identity.Hex(m.Status().Header.MemberId)+`"} 1`) {
			t.Errorf("%d peers are known, want all three members", known)
		}
		for _, want := range []string{"etcd_server_proposals_failed_total 0", "etcd_server_slow_apply_total 1"} {
			if !strings.Contains(page, "\n"+want+"\n") {
				t.Errorf("the metrics lack %q", want)
			}
		}
		slow := logs.FilterMessage("apply request took too long")
		if slow.FilterField(zap.String("request", `key:"/events/"`)).Len() != 1 {
			t.Error("the slow read is not logged with its key")
		}
		if logs.FilterMessageSnippet("became leader at term").Len() == 0 ||
			logs.FilterMessageSnippet("unstable log").Len() > 0 {
			t.Error("raft must log elections at level info, but not its routine work")
		}
	})
}

func metricsPage(t *testing.T, c *cluster.Cluster, m *cluster.Member) string {
	t.Helper()
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.Network().Host("127.0.9.9").Dial(ctx, address)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Get(m.ClientURL() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}
