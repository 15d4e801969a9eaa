package engine

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// revoked records that the revocation of a lease was applied. Only the first call for a lease has an effect.
func (c *Cluster) revoked(lease int64) {
	g := c.ledger.remove(lease)
	if g == nil {
		return
	}
	if g.revoker != nil {
		c.changes.Revoked(lease, g.revoker.name)
		return
	}
	name := g.owner.name
	if g.owner.isShared() {
		name = "its client"
	}
	reason := name + " stopped renewing it"
	switch {
	case g.owner.crashed.Load() || c.leases.isAbandoned(lease):
		reason = name + " crashed"
	case g.owner.disconnected.Load() || g.cutOff:
		reason = name + " was disconnected"
	case g.owner.isolated.Load():
		reason = name + " was isolated"
	case !g.renewed:
		reason = name + " never renewed it"
	case c.settings.StrictLeases:
		reason = name + " did not renew it in time (--strict-leases)"
	}
	c.traffic.Add(diagnosis.Fact{Kind: diagnosis.Expired, Request: diagnosis.Request{Lease: lease}})
	c.changes.Expired(lease, reason)
}

// unlisted are the commands that the timeline does not show, because they change nothing or begin a new timeline.
var unlisted = []string{"status", "timeline", "client", "check", "reset"}

// chronicleCommand runs a command, and adds it to the timeline.
func (c *Cluster) chronicleCommand(command verbs.Command, run func() (string, error)) (string, error) {
	if slices.Contains(unlisted, command.Verb) {
		return run()
	}
	c.membersTouched = c.membersTouched || command.Member != 0
	answered := c.timeline.Ask(history.ByTest, command.String())
	said, err := run()
	c.changes.TestContinues()
	switch {
	case err != nil:
		answered("error: " + err.Error())
	case command.Verb == "advance":
		answered("") // the next line shows the time
	default:
		first, _, _ := strings.Cut(said, "\n")
		answered(first)
	}
	return said, err
}

// beginTest begins a new timeline, and a new recording if failures are recorded.
func (c *Cluster) beginTest(ctx context.Context) {
	c.kind.beginTest()
	c.timeline.Clear()
	c.changes.Clear()
	c.beginTraffic()
	c.injector.BeginTest()
	c.membersTouched = false
	if len(c.settings.Schedule) > 0 {
		c.timeline.Note(history.ByCluster, "the schedule of faults is %s", c.settings.Schedule)
	}
	if c.settings.RecordDir != "" {
		c.recording.Restart()
	}
	for _, m := range c.status(ctx).Members {
		if m.Role == "leader" {
			c.timeline.Note(m.Name, "leads")
		}
	}
}

func (c *Cluster) showTimeline(_ context.Context, command verbs.Command) (string, error) {
	text := c.timeline.Text() + c.causesText()
	if c.settings.RecordDir == "" {
		return text, nil
	}
	path, err := c.savePage(cmp.Or(command.Name, "recording"))
	if err != nil {
		return text + "\nThe recording was not saved: " + err.Error(), nil // the timeline is still useful
	}
	return text + "\nThe recording is in " + path, nil
}

// Logged adds a line from the log of a process to the timeline, if it matters to a test.
func (c *Cluster) Logged(number int, line string) { c.chronicle.Printed(nameOf(number), line) }
