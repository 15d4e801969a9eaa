package mixed

import (
	"os"
	"testing"
)

// TestMain gives etcdctl and upkeepctl enough time for a busy machine. A command that asks a stopped member waits this long.
func TestMain(m *testing.M) {
	for _, name := range []string{"ETCDCTL_DIAL_TIMEOUT", "ETCDCTL_COMMAND_TIMEOUT"} {
		if err := os.Setenv(name, "20s"); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
