package backup_test

import (
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// TestUndecodableSchedule backs up and restores the keys of a member whose maintenance schedule is corrupt for a while.
func TestUndecodableSchedule(t *testing.T) {
	m, r := newMember(t), repository(t)
	setSchedule := func(v []byte) {
		m.apply(func(b *backend.Batch) { b.Put(schema.Upkeep, []byte(schema.UpkeepMaintenanceState), v) })
	}
	valid, err := (&schedulepb.State{Policy: &schedulepb.Policy{Quota: 1 << 30}}).MarshalVT()
	must(t, err)

	setSchedule([]byte("\xff\xff"))
	m.write("a=1")
	m.run(r, backup.Full)
	m.write("a=2")
	m.run(r, backup.Incremental)
	setSchedule(valid)
	m.write("a=3")
	last := m.run(r, backup.Incremental)
	if last.Kind != backup.Incremental {
		t.Fatalf("the last backup is %v, want an incremental one", last.Kind)
	}

	plan, err := r.PlanRestore(t.Context(), backup.Target{})
	must(t, err)
	options := snapshot.RestoreOptions{DataDir: filepath.Join(t.TempDir(), "data"), InitialMmapBytes: 1 << 24}
	result, err := plan.Run(t.Context(), options)
	must(t, err)
	if result.Revision != last.ToRevision {
		t.Errorf("restored revision %d, want %d", result.Revision, last.ToRevision)
	}
}
