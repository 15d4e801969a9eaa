package backups

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

func list(t *testing.T, r *backup.Repository) *backup.Inventory {
	t.Helper()
	inventory, err := r.List(context.Background())
	check(t, err)
	return inventory
}

func metricsOf(t *testing.T, c *cluster.Cluster, m *cluster.Member) string {
	transport := &http.Transport{DisableKeepAlives: true}
	transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.Network().Host("127.0.9.9").Dial(ctx, address)
	}
	resp, err := (&http.Client{Transport: transport}).Get(m.ClientURL() + "/metrics")
	check(t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	check(t, err)
	return string(page)
}
