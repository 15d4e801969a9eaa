package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/state/schedule"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Detach changes the schedule in a database that was just restored, by any program. The copy loses the destinations of
// the original's backups, and remembers where it comes from. Call it before the schedule is loaded.
//
// All members make the same changes. These do not affect which commands apply accepts, in case a member runs an earlier
// release.
func Detach(ctx context.Context, db *backend.Backend, clusterID uint64, logger *zap.Logger) error {
	original := schedule.New()
	from, history, err := readRestored(db, original)
	if err != nil {
		return err
	}
	memory := memoryOf(original, clusterID)
	switch {
	case from.Origin != "":
		memory = backup.Memory{}
		if err := json.Unmarshal([]byte(from.Origin), &memory); err != nil {
			return fmt.Errorf("bucket upkeep: %s: %w", schema.UpkeepRestoredFrom, err)
		}
	case from.Revision != 0 || memory.Branch.Name != "": // otherwise an earlier start has detached the copy
		memory = memory.Restored(from.Revision)
	}
	state := proto.CloneOf(original.Now())
	state.Outcomes = slices.DeleteFunc(state.Outcomes, func(o *schedulepb.Outcome) bool {
		return o.Kind == schedulepb.Kind_BACKUP || maintenance.Parameter(o.Details, maintenance.DetailMemory) != ""
	})
	if len(memory.Branch.Forks) > 0 {
		state.Outcomes = slices.Insert(state.Outcomes, 0, &schedulepb.Outcome{
			Kind: schedulepb.Kind_BACKUP, Result: schedulepb.Outcome_CANCELLED, Message: "the cluster was restored",
			Details: []*schedulepb.Parameter{memoryDetail(memory)},
		})
	}
	if !from.Successor {
		dropDestinations(state, logger)
		dropRetention(state.Policy, history, logger)
	}
	changed := !proto.Equal(state, original.Now())
	if !changed && from.Revision == 0 {
		return nil
	}
	value, err := state.MarshalVT()
	if err != nil {
		return err
	}
	batch := db.Begin()
	if changed {
		batch.Put(schema.Upkeep, []byte(schema.UpkeepMaintenanceState), value)
	}
	batch.Delete(schema.Upkeep, []byte(schema.UpkeepRestoredFrom))
	batch.Commit(0, 0)
	return db.Flush(ctx)
}

// readRestored loads the schedule of a database, and returns the note of its restore and its bounds. etcdutl and
// earlier releases leave no note.
func readRestored(
	db *backend.Backend, into *schedule.State,
) (from snapshot.RestoredFrom, history revision.Bounds, err error) {
	view := db.View()
	defer view.Close()
	start, end := schema.KeyRange(schema.UpkeepRestoredFrom)
	err = view.ScanBucket(schema.Upkeep, start, end, func(_, v []byte) error { return json.Unmarshal(v, &from) })
	if err != nil {
		return from, history, fmt.Errorf("bucket upkeep: %s: %w", schema.UpkeepRestoredFrom, err)
	}
	if history, err = revision.ReadBounds(view.ScanBucket); err != nil {
		return from, history, err
	}
	return from, history, into.Load(view)
}

// dropDestinations removes the destinations from the policy, and from the task and the runs that were open.
func dropDestinations(state *schedulepb.State, logger *zap.Logger) {
	isDestination := func(p *schedulepb.Parameter) bool { return p.Name == maintenance.ParamDestination }
	if task := state.Open; task.GetKind() == schedulepb.Kind_BACKUP {
		task.Parameters = slices.DeleteFunc(task.Parameters, isDestination)
	}
	for _, run := range state.Runs {
		if run.Kind == schedulepb.Kind_BACKUP && run.State == schedulepb.Run_OPEN {
			run.Parameters = slices.DeleteFunc(run.Parameters, isDestination)
		}
	}
	if policy := state.Policy.GetBackup(); policy.GetDestination() != "" {
		logger.Warn("this cluster was restored, and does not inherit the destination of the original's backups; "+
			"it uses --upkeep-backup-to, if that is set", zap.String("destination-of-original", policy.Destination))
		policy.Enabled, policy.Destination = true, "" // see maintenance.FollowsFlags
	}
}
