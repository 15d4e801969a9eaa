package command

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// Of three endpoints, the first lags, the second is corrupt, and the third must be chosen. A fourth does not answer.
func TestSaveFromSeveralEndpoints(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		c := cluster.Start(t)
		n.host = c.Network().Host("127.0.9.9")
		lagging, sound := c.Follower(), c.Leader()
		var corrupt *cluster.Member
		for _, m := range c.Members() {
			if m != lagging && m != sound {
				corrupt = m
			}
		}
		c.Partition(lagging)
		corrupt.RaiseAlarm(pb.AlarmType_CORRUPT)
		endpoints := []string{lagging.ClientURL(), corrupt.ClientURL(), sound.ClientURL(), "127.0.9.9:1"}
		path := filepath.Join(t.TempDir(), "db")
		code, out, errOut := n.run("snapshot save", path, "--endpoints", strings.Join(endpoints, ","))
		named := strings.Contains(errOut, "Saving from "+sound.ClientURL())
		if code != exitOK || !named || !strings.Contains(out, path) {
			t.Errorf("exit %d, %s%s", code, out, errOut)
		}
	})
}

func TestSaveRefusesDifferentClusters(t *testing.T) {
	of := func(cluster uint64) printer.Status {
		return printer.Status{Status: &clientv3.StatusResponse{Header: &pb.ResponseHeader{ClusterId: cluster}}}
	}
	if _, err := bestSource(printer.Statuses{of(1), of(1), of(2)}); err == nil {
		t.Error("a member was chosen")
	}
}

func TestStatusReportsRefusedFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t)
		c.Put("balance", "one thousand")
		runAt(t, c, "snapshot save "+path)
	})
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{
		"good":      good,
		"changed":   bytes.ReplaceAll(good, []byte("one thousand"), []byte("two thousand")),
		"no hash":   good[:len(good)-32],
		"half hash": good[:len(good)-16],
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		var out, warning bytes.Buffer
		code := Run([]string{"snapshot", "status", path}, nil, &out, &warning)
		refused := Run([]string{"snapshot", "restore", path, "--data-dir", t.TempDir()}, nil, &out, &out) != exitOK
		warned := strings.Contains(warning.String(), "will refuse")
		fails := code != exitOK && strings.Contains(warning.String(), "has changed since it was saved")
		if fails != (name == "changed") || refused != (name != "good") || warned != (refused && code == exitOK) {
			t.Errorf("%s: exit %d, refused: %t, warning %q", name, code, refused, &warning)
		}
	}
}
