package learn

import (
	"context"
	"fmt"

	"github.com/upkeep-kv/upkeep/course/lab"
)

// repeat replaces the cluster with a clean one, on which the lab continues at its last question. If possible, the
// console keeps its address.
func (o *options) repeat(ctx context.Context, t *terminal, l *lab.Lab, number int) error {
	to, old := t.session.State().Repeat, t.cluster
	t.say("\nStarting a clean cluster, to repeat the lab from step %d ...", to.Step+1)
	t.page.address = old.members.ConsoleAddress()
	t.page.serve(nil)
	t.cluster = nil
	t.interpreter = nil
	if err := old.close(); err != nil {
		return fmt.Errorf("removing the old cluster: %w", err)
	}
	return o.start(ctx, t, l, number, to)
}
