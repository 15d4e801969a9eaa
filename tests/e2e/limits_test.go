package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestLimits sets limits for a prefix and a user with upkeepctl. Every member enforces them, they survive a restart,
// and the output shows the delayed and refused requests.
func TestLimits(t *testing.T) {
	t.Parallel()
	upkeep, path := proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")
	c := proc.Start(t, upkeep, 3)
	ctl, other := tool{t, path, c.Members[0].ClientURL}, tool{t, path, c.Members[1].ClientURL}
	shows := func(texts ...string) {
		t.Helper()
		wait.ForSuccess(t, "the limits", func() error {
			list := strings.Join(strings.Fields(ctl.run("limit")), " ")
			for _, text := range texts {
				if !strings.Contains(list, text) {
					return fmt.Errorf("`upkeepctl limit` does not show %q:\n%s", text, list)
				}
			}
			return nil
		})
	}

	ctl.run("put", "/registry/pods/ci/a", "1")
	shows("There are no limits")
	ctl.run("limit", "set", "/registry/pods/ci/", "--keys", "2", "--bytes", "1KiB")
	shows("/registry/pods/ci/ 20 B of", "1 of 2", "pods in ci")

	other.run("put", "/registry/pods/ci/b", "1")
	for _, member := range []tool{ctl, other} {
		member.fails(`prefix "/registry/pods/ci/" is full: it has 2 of 2 keys`, "put", "/registry/pods/ci/c", "1")
		member.run("put", "/registry/pods/ci/a", "2")
		member.run("put", "/registry/pods/other", "1")
	}
	ctl.fails("is full: it has 40 B of 1.0 KiB", "put", "/registry/pods/ci/a", strings.Repeat("v", 2000))
	shows("2 of 2", "- - 0 3 pods in ci", "the last refused request was")

	c.Members[0].Kill()
	c.Members[0].Restart()
	shows("2 of 2")
	ctl.fails("is full", "put", "/registry/pods/ci/c", "1")
	ctl.run("del", "/registry/pods/ci/b")
	ctl.run("put", "/registry/pods/ci/c", "1")

	ctl.run("limit", "set", "/slow/", "--writes", "1/s")
	for range 3 { // both members share the limit, so these requests delay each other
		ctl.run("put", "/slow/a", "1")
		other.run("put", "/slow/a", "1")
	}
	ctx, cancel := context.WithCancel(t.Context())
	client := c.Members[0].Client()
	var waiting sync.WaitGroup
	// These puts form a queue of five minutes.
	for range 300 {
		waiting.Go(func() { _, _ = client.Put(ctx, "/slow/a", "1") }) // cancelled below, except for the first puts
	}
	wait.Until(t, "the queue has formed", func() bool {
		r, err := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Limits(ctx, &upkeeppb.LimitsRequest{})
		return err == nil && slices.ContainsFunc(r.Limits, func(use *schedulepb.LimitUse) bool { return use.Waiting >= 100 })
	})
	cancel()
	waiting.Wait()
	ctl.run("limit", "set", "--for-user", "ci", "--reads", "2000/s")
	shows("user ci", "2,000")
	ctl.fails("cannot have a limit of bytes or keys", "limit", "set", "--for-user", "ci", "--keys", "1")
	ctl.fails("there is no such limit", "limit", "remove", "/nothing/")
	for _, limit := range []string{"/registry/pods/ci/", "/slow/"} {
		ctl.run("limit", "remove", limit)
	}
	ctl.run("limit", "remove", "--for-user", "ci")
	shows("There are no limits")
	ctl.run("put", "/registry/pods/ci/d", "1")
	expect(t, "history", ctl.run("maintenance", "history"), `limit`)
}
