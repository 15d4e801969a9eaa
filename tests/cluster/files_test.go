package cluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// wantInvalidFile checks the status and the metric of a member. cause is "" if all of its files must be valid.
func wantInvalidFile(t *testing.T, status upkeeppb.UpkeepClient, c *cluster.Cluster, m *cluster.Member, cause string) {
	t.Helper()
	time.Sleep(10 * time.Second)
	resp, err := status.Status(t.Context(), &upkeeppb.StatusRequest{})
	must(t, err)
	problems, count := strings.Join(resp.Problems, "\n"), 0
	if cause != "" {
		count = 1
	}
	if strings.Count(problems, m.Name+" cannot use a file") != count || !strings.Contains(problems, cause) {
		t.Errorf("the problems are %q, want %q", problems, cause)
	}
	if metric := fmt.Sprintln("\nupkeep_server_invalid_files", count); !strings.Contains(metricsPage(t, c, m), metric) {
		t.Errorf("the metrics lack %q", metric)
	}
}

func TestInvalidUsersFileIsAProblem(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := startWithUsers(t)
		root, err := c.logIn("root", "admin")
		must(t, err)
		status, m := upkeeppb.NewUpkeepClient(root.ActiveConnection()), c.Member(1)
		c.write("users", "root:\n\tpassword-file: root\n", m.Name)
		wantInvalidFile(t, status, c.Cluster, m, "line 2 is indented with a tab")
		m.Restart()
		wantInvalidFile(t, status, c.Cluster, m, "line 2 is indented with a tab")
		c.write("users", shopUsers, m.Name)
		wantInvalidFile(t, status, c.Cluster, m, "")
	})
}

func TestInvalidCertificateIsAProblem(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		pair := certs.NewAuthority(t, "ca").Issue(t, certs.Spec{NotAfter: time.Now().AddDate(1, 0, 0)})
		c := cluster.Start(t, cluster.Members(1), cluster.Configure(func(cfg *config.Config) {
			cfg.PeerTLS.CertFile, cfg.PeerTLS.KeyFile = pair.CertFile, pair.KeyFile
		}))
		m := c.Member(0)
		must(t, os.Rename(pair.KeyFile, pair.KeyFile+".away"))
		wantInvalidFile(t, m.UpkeepClient(), c, m, pair.KeyFile)
		must(t, os.Rename(pair.KeyFile+".away", pair.KeyFile))
		wantInvalidFile(t, m.UpkeepClient(), c, m, "")
	})
}

func TestInvalidListOfMachinesIsAProblem(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		list := filepath.ToSlash(filepath.Join(t.TempDir(), "machines"))
		write := func(text string) { must(t, os.WriteFile(list, []byte(text), 0o600)) }
		write("127.0.1.1\n")
		c := cluster.Start(t, cluster.Members(1), cluster.Joined(),
			cluster.Configure(func(cfg *config.Config) { cfg.Join = []string{list} }))
		m := c.Member(0)
		write("127.0.1.1\n127.0.1.2 # B\xfcro\n")
		wantInvalidFile(t, m.UpkeepClient(), c, m, "line 2: the text is neither UTF-8")
		m.Restart()
		wantInvalidFile(t, m.UpkeepClient(), c, m, "line 2: the text is neither UTF-8")
		write("127.0.1.1\n")
		wantInvalidFile(t, m.UpkeepClient(), c, m, "")
	})
}
