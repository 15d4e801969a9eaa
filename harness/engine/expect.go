package engine

import (
	"cmp"
	"context"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

func expect(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	pair, err := holder(ctx, c.fleet, command.Key)
	if err != nil {
		return "", err
	}
	owner := ""
	if pair.Lease != 0 {
		owner = c.path.Leases.OwnerOf(pair.Lease).Name()
	}
	c.test.Changes.Expect(command.Key, pair, owner)
	return history.PairText(pair.Key, pair.Value) + " is expected to stay", nil
}

func check(c *Cluster, ctx context.Context, command verbs.Command) (string, error) {
	unmet := append(c.test.Check(ctx, command.What == "after-cleanup"), c.path.Faults.TakeUnused()...)
	if len(unmet) > 0 {
		return "", verbs.Conflict("%s", strings.Join(unmet, "\n"))
	}
	return "all expected keys have stayed", nil
}

func timeline(c *Cluster, _ context.Context, command verbs.Command) (string, error) {
	guess := ""
	if command.FromProgram {
		guess = c.standstillText()
	}
	text := c.test.Report(guess)
	if c.settings.RecordDir == "" {
		return text, nil
	}
	path, err := savePage(c, cmp.Or(command.Name, "recording"))
	if err != nil {
		return text + "\nThe recording was not saved: " + err.Error(), nil // the timeline is still useful
	}
	return text + "\nThe recording is in " + path, nil
}
