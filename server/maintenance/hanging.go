package maintenance

import (
	"context"
	"fmt"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// failRecoveries ends the requested recoveries if the task hangs. The leader cannot see this, because the reports still
// arrive, and some phases have no measure of their progress. The task continues, since its disk may return.
//
// Tasks of other kinds also wait for other members or for a bucket, so a lack of progress says nothing about them.
func (w *watch) failRecoveries(ctx context.Context) {
	kind, cfg := w.task.Kind, w.agent.cfg
	if (kind != schedulepb.Kind_COMPACT && kind != schedulepb.Kind_DEFRAG) || w.idle() < maxRecoveryWait {
		return
	}
	message := fmt.Sprintf("the %s task on %s makes no progress, so check its disk, or restart it; then use %s",
		KindName(kind), cfg.Name, commandRecover)
	for _, run := range cfg.Schedule.Now().Runs {
		if run.Kind == schedulepb.Kind_RECOVER && isOpen(run) {
			end := &schedulepb.EndRun{Run: run.Id, State: schedulepb.Run_FAILED, Message: message}
			_, _ = cfg.Schedule.Propose(ctx, &schedulepb.Command{ // after an error, the next report tries again
				Time: w.clock.now().UnixNano(), Action: &schedulepb.Command_EndRun{EndRun: end},
			})
		}
	}
}
