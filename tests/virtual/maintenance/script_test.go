package maintenance

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
	"github.com/upkeep-kv/upkeep/tests/support/unchanged"
)

var probes = map[string]scenario.Probe{"shrinkage": shrinkage}

func TestUpkeep(t *testing.T) {
	scenario.Each(t, "testdata/*", func(t *testing.T, path string) {
		scenario.Test(t, path, scenario.Stage{Probes: probes, Audited: true})
	})
}

func TestEtcd(t *testing.T) {
	stage := scenario.Stage{
		Etcd: proc.Peer(t, "etcd"), Etcdutl: proc.Peer(t, "etcdutl"), Probes: probes,
		// With this timeout, a busy machine does not cause a leader change. A longer one would also make the shortest
		// lease in the scripts longer.
		Flags: []string{"--election-timeout=3000", "--unsafe-no-fsync"},
	}
	scenario.Each(t, "testdata/*", func(t *testing.T, path string) {
		if !scenario.Rewriting() {
			unchanged.SkipOnEtcd(t, path)
		}
		scenario.Test(t, path, stage)
	})
}

// shrinkage executes a command, and compares the size of the member's file before and after it.
func shrinkage(c scenario.Client, command []string) (string, error) {
	var before, after pb.StatusResponse
	if err := c.Call("Maintenance/Status", &pb.StatusRequest{}, &before); err != nil {
		return "", err
	}
	if _, err := c.Command(strings.Join(command, " ")); err != nil {
		return "", err
	}
	if err := c.Call("Maintenance/Status", &pb.StatusRequest{}, &after); err != nil {
		return "", err
	}
	if after.DbSize < before.DbSize/2 {
		return fmt.Sprintf("m%d shrank by more than half", c.Member), nil
	}
	return fmt.Sprintf("m%d did not shrink by half", c.Member), nil
}
