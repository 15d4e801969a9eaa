package flags

import (
	"encoding/json"
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestDowngradeCheckTime checks that a downgrade lowers the cluster version, and that cancelling it raises the version
// again. As in etcd, this takes a few check intervals of the leader.
func TestDowngradeCheckTime(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]string{"upkeep": proc.Build(t, "upkeep"), "etcd": proc.Peer(t, "etcd")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := proc.Start(t, program, 1, "--downgrade-check-time=100ms").Members[0]
			awaitVersion(t, m, "3.7.0")
			client := m.Client()
			_, err := client.Downgrade(deadline(t), clientv3.DowngradeEnable, "3.6.0")
			check(t, err)
			awaitVersion(t, m, "3.6.0")
			_, err = client.Downgrade(deadline(t), clientv3.DowngradeCancel, "")
			check(t, err)
			awaitVersion(t, m, "3.7.0")
		})
	}
}

func awaitVersion(t *testing.T, m *proc.Member, want string) {
	t.Helper()
	var got struct {
		Cluster string `json:"etcdcluster"`
		Storage string `json:"storage"`
	}
	wait.ForSuccess(t, "version "+want, func() error {
		_, text := proc.Get(t, m.ClientURL+"/version")
		check(t, json.Unmarshal([]byte(text), &got))
		if got.Cluster != want || got.Storage != want {
			return fmt.Errorf("the version is %+v", got)
		}
		return nil
	})
}
