package mixed

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestLimitsRest checks that the limits of prefixes and users are not enforced while a member runs etcd. Afterwards,
// all members must enforce them again, including a member that got its state from etcd.
func TestLimitsRest(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), proc.Build(t, "upkeep")
	ctl := proc.Build(t, "upkeepctl")
	c := proc.Start(t, upkeep, 1, append(proc.Steady(), "--strict-reconfig-check=false")...)
	limit := func(on *proc.Member, args ...string) string {
		out, _ := exec.Command(ctl, append([]string{"--endpoints", on.ClientURL, "limit"}, args...)...).CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " ")
	}
	put := func(on *proc.Member, key string) error {
		client := on.Client()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, err := client.Put(ctx, key, "v")
		return err
	}
	first := c.Members[0]
	if said := limit(first, "set", "ci/", "--keys", "1"); !strings.Contains(said, "is now 1 key") {
		t.Fatal(said)
	}
	if err := put(first, "ci/1"); err != nil {
		t.Fatal(err)
	}
	refuses := func(m *proc.Member) {
		t.Helper()
		wait.Until(t, m.Name+" enforces the limit", func() bool {
			said := limit(m)
			return strings.Contains(said, "of 1") && !strings.Contains(said, "not enforced") && !strings.Contains(said, "*")
		})
		if err := put(m, "ci/another"); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("%s: a put to the full prefix: %v", m.Name, err)
		}
	}
	refuses(first)

	theirs := join(t, c, etcd, "theirs", false)
	wait.Until(t, "the limits rest", func() bool { return strings.Contains(limit(first), "not enforced") })
	for _, m := range c.Members {
		if err := put(m, "ci/by/"+m.Name); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
	}
	if said := limit(first, "set", "ci/", "--keys", "9"); !strings.Contains(said, "theirs") {
		t.Errorf("a change of the limit: %s", said)
	}

	change(theirs, upkeep)
	for _, m := range c.Members {
		refuses(m)
		if said := limit(m); !strings.Contains(said, "3 of 1") {
			t.Errorf("%s: %s", m.Name, said)
		}
	}
}
