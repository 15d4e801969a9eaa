package boot_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
)

// A member that joined a newer cluster would work until its first restart.
func TestJoinsNoNewerCluster(t *testing.T) {
	for version, joins := range map[string]bool{"not_decided": true, "3.7.0": true, "3.8.0": false} {
		etcd := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Etcd-Cluster-ID", "c")
			switch r.URL.Path {
			case "/version":
				fmt.Fprintf(w, `{"etcdserver":"3.8.0","etcdcluster":%q}`, version)
			case "/members":
				fmt.Fprintf(w, `[{"id":1,"peerURLs":["http://%s"]},{"id":2,"peerURLs":[%q]}]`,
					r.Host, config.DefaultListenPeerURL)
			default:
				http.NotFound(w, r)
			}
		}))
		defer etcd.Close()
		cfg, err := config.Parse([]string{
			"--data-dir", t.TempDir(), "--initial-cluster-state=existing",
			"--initial-cluster", "other=" + etcd.URL + ",default=" + config.DefaultListenPeerURL,
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := boot.NewDir(cfg).Prepare(zap.NewNop()); err != nil {
			t.Fatal(err)
		}
		b := boot.New(boot.Options{Config: cfg, Logger: zap.NewNop(), ClusterVersion: "3.7.0"})
		defer b.Close()
		o, err := b.Open(t.Context())
		if err == nil {
			defer o.WAL.Close()
		}
		if joins != (err == nil) || !joins && !strings.Contains(err.Error(), "has version 3.8.0") {
			t.Errorf("cluster version %s: %v", version, err)
		}
	}
}
