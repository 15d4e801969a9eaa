package recovery

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// elsewhere prepares a second process with the name of a member, on other ports and with the given data directory. If
// advertised is empty, the process advertises the peer URL on which it listens.
func elsewhere(t *testing.T, m *proc.Member, dir, advertised string) *proc.Member {
	t.Helper()
	listen := fmt.Sprintf("http://127.0.0.1:%d", ports.Free(t, 1)[0])
	if advertised == "" {
		advertised = listen
	}
	return proc.Prepare(t, proc.Build(t, "upkeep"), m.Name, dir, listen, "--initial-advertise-peer-urls", advertised,
		"--initial-cluster", m.Name+"="+advertised)
}

// TestCopiedMember starts a second process with a copy of a member's directory, as a cloned machine would. The copy
// must not take part in the cluster and must end with an explanation. The original member continues.
func TestCopiedMember(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3)
	m := c.Members[1]
	m.Stop()
	dir := filepath.Join(t.TempDir(), "copy")
	memberfiles.Copy(t, m.DataDir, dir)
	m.Restart()
	for name, advertised := range map[string]string{"same": m.PeerURL, "own": ""} {
		clone := elsewhere(t, m, dir, advertised)
		clone.Launch()
		put(t, c.Client(), name, "1")
		says := regexp.MustCompile(`another process runs as member .* a member must run only once`)
		if code := clone.WaitExit(); code == 0 || !says.MatchString(clone.Output()) {
			t.Fatalf("the copy that advertises its %s address ended with exit code %d:\n%s", name, code, clone.Output())
		}
		checkValue(t, m, name, "1")
	}
}

// TestMovedMember starts a member at a new address. It must work, and its log must say how to update the member list.
// The member's name may change too.
func TestMovedMember(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3)
	m := c.Members[1]
	id := idOf(t, m, m.PeerURL)
	m.Stop()
	put(t, c.Members[0].Client(), "meanwhile", "1")
	moved := elsewhere(t, m, m.DataDir, "")
	moved.Append("--name", "renamed", "--initial-cluster", "renamed="+moved.PeerURL)
	moved.Restart()
	checkValue(t, moved, "meanwhile", "1")
	moved.WaitOutput(`the member list has other peer URLs .*: after a move, correct it with .etcdctl member update`)
	if _, err := c.Members[0].Client().MemberUpdate(t.Context(), id, []string{moved.PeerURL}); err != nil {
		t.Fatal(err)
	}
	put(t, moved.Client(), "after", "1")
	if idOf(t, moved, moved.PeerURL) != id {
		t.Error("the member ID has changed")
	}
}
