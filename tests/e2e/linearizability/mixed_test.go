//go:build linux

package linearizability

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestMixedProcesses is like TestProcesses, but one or two of the three members are members of etcd. Their version
// changes with the seed.
func TestMixedProcesses(t *testing.T) {
	workWithSeeds(t, mixed)
}

// mixed returns the programs of the three members. The first member always runs Upkeep, because the test sometimes
// fills its disk, and etcd would stop for good on a full disk.
func mixed(t *testing.T, seed uint64) []program {
	peers := []proc.Command{
		{Program: proc.Peer(t, "etcd"), Flags: shortLog()},
		{Program: proc.Peer(t, "etcd-3.6"), Flags: shortLog()},
		{Program: proc.Peer(t, "etcd-3.5"), Flags: []string{"--experimental-watch-progress-notify-interval=300ms"}},
	}
	ours, theirs := upkeeps(t, seed)[0], program{Command: peers[seed/2%3], etcd: true}
	if seed%2 == 0 {
		return []program{ours, ours, theirs}
	}
	return []program{ours, theirs, theirs}
}
