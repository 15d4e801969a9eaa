package recovery

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestReadmittedByItself checks that a member that always runs with --rebuild-from-peers recovers from an emptied
// directory on its own. After that, the flag has no effect.
func TestReadmittedByItself(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3, "--rebuild-from-peers")
	put(t, c.Client(), "acknowledged", "1")
	m := c.Members[1]
	before := idOf(t, m, m.PeerURL)
	m.Stop()
	wipe(t, m)
	m.Restart()
	checkValue(t, m, "acknowledged", "1")
	checkSecondVotes(t, c)
	after := idOf(t, m, m.PeerURL)
	if after == before {
		t.Fatalf("the member still has the ID %x, want a new one", before)
	}
	c.Members[2].Restart()
	m.Stop()
	m.Restart()
	if again := idOf(t, m, m.PeerURL); again != after {
		t.Fatalf("the ID of member %x has changed to %x without a reason", after, again)
	}
}

// TestReadmissionNeedsMajority: a member with an emptied directory cannot be readmitted if the other members have no
// majority. The attempt must not change the cluster, so that the member can continue with its original directory.
func TestReadmissionNeedsMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 2)
	put(t, c.Client(), "acknowledged", "1")
	m := c.Members[1]
	m.Stop()
	aside := m.DataDir + ".aside"
	if err := os.Rename(m.DataDir, aside); err != nil {
		t.Fatal(err)
	}
	m.Launch()
	refuses(t, m)
	m.Append("--rebuild-from-peers")
	m.Launch()
	if code := m.WaitExit(); code == 0 || !regexp.MustCompile(`they need a majority without it.*--force-new-cluster`).MatchString(m.Output()) {
		t.Fatalf("the member ended with exit code %d:\n%s", code, m.Output())
	}
	wipe(t, m)
	if err := os.Rename(aside, m.DataDir); err != nil {
		t.Fatal(err)
	}
	m.Restart()
	checkValue(t, m, "acknowledged", "1")
}

// TestRemovedOnPurpose: a member that an operator has removed must not join again on its own when its directory is
// emptied.
func TestRemovedOnPurpose(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3, "--rebuild-from-peers")
	m, client := c.Members[1], c.Members[0].Client()
	id := idOf(t, m, m.PeerURL)
	m.Stop()
	if _, err := client.MemberRemove(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	wipe(t, m)
	m.Launch()
	if code := m.WaitExit(); code == 0 || !strings.Contains(m.Output(), "was removed from its cluster: move --data-dir") {
		t.Fatalf("the member ended with exit code %d:\n%s", code, m.Output())
	}
	list, err := client.MemberList(t.Context())
	if err != nil || len(list.Members) != 2 {
		t.Fatal(list, err)
	}
}

func idOf(t *testing.T, m *proc.Member, peerURL string) uint64 {
	t.Helper()
	list, err := m.Client().MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range list.Members {
		if one.PeerURLs[0] == peerURL {
			return one.ID
		}
	}
	t.Fatalf("there is no member at %s", peerURL)
	return 0
}
