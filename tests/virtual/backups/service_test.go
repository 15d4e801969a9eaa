package backups

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestBackupsAreListedAndVerified checks that every member can list and verify backups. A verification is a regular
// maintenance task with an entry in the history, and stores its result in the repository. It does not affect when the
// next backup is due.
func TestBackupsAreListedAndVerified(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, nil)
		ctx := context.Background()
		c.Put("k", "v")
		time.Sleep(time.Minute)
		c.Put("k", "w")
		time.Sleep(6 * time.Minute)
		client := c.Follower().UpkeepClient()
		held, err := client.ListBackups(ctx, &upkeeppb.ListBackupsRequest{})
		check(t, err)
		if len(held.Backups) != 2 || len(held.Problems) != 0 || held.Destination != dir || held.Backups[0].Kind != "full" ||
			held.Backups[0].Verification.GetMethod() != backup.MethodRestored || held.Backups[1].Parent != held.Backups[0].Id {
			t.Fatalf("%v", held)
		}
		newest := held.Backups[1]
		verified, err := client.VerifyBackup(ctx, &upkeeppb.VerifyBackupRequest{})
		check(t, err)
		if v := verified.Backups; len(v) != 1 || v[0].Id != newest.Id || v[0].Verification.Method != backup.MethodRestored || v[0].Verification.Error != "" {
			t.Errorf("%v", verified)
		}
		data, _ := filepath.Glob(filepath.Join(dir, newest.Id+".history*"))
		check(t, os.WriteFile(data[0], make([]byte, newest.SizeBytes), 0o600))
		for _, readOnly := range []bool{true, false} {
			verified, err = client.VerifyBackup(ctx, &upkeeppb.VerifyBackupRequest{All: true, ReadOnly: readOnly})
			check(t, err)
			if v := verified.Backups; len(v) != 2 || v[0].Verification.Error != "" || !strings.Contains(v[1].Verification.Error, newest.Id) {
				t.Errorf("verification with read-only %v: %v", readOnly, verified)
			}
		}
		// VerifyBackup returns shortly before its task ends. The event that is checked below is recorded at the end of
		// the task.
		c.Wait("the task to be closed", func() bool { return c.Leader().OpenTask() == nil })
		events := c.Leader().Server().MaintenanceEvents(0)
		if last := events[len(events)-1]; last.Kind != schedulepb.Kind_BACKUP || last.Outcome.GetResult() != schedulepb.Outcome_DONE ||
			!strings.Contains(last.Reason, "1 of 2 backups are not good: "+newest.Id+" is BAD") {
			t.Errorf("unexpected last event: %v", last)
		}
		for request, want := range map[*upkeeppb.VerifyBackupRequest]codes.Code{
			{Ids: []string{"nonsense"}}:              codes.NotFound,
			{All: true, Ids: []string{newest.Id}}:    codes.InvalidArgument,
			{Destination: "relative"}:                codes.InvalidArgument,
			{Destination: t.TempDir(), All: true}:    codes.NotFound,
			{Destination: "s3://", ReadOnly: true}:   codes.InvalidArgument,
			{Ids: []string{newest.Id, "20260101T0"}}: codes.NotFound,
		} {
			if _, err := client.VerifyBackup(ctx, request); status.Code(err) != want {
				t.Errorf("%v: %v, want %v", request, err, want)
			}
		}
		time.Sleep(5 * time.Minute)
		held, err = client.ListBackups(ctx, &upkeeppb.ListBackupsRequest{})
		check(t, err)
		fulls := 0
		for _, m := range held.Backups {
			if m.Kind == string(backup.Full) {
				fulls++
			}
		}
		// The backup after the damaged one cannot be an incremental one. So there may be a second full backup, but not
		// a third one.
		if fulls > 2 || len(held.Backups) != 3 {
			t.Errorf("after another interval, there are %d backups, %d of them full", len(held.Backups), fulls)
		}
	})
}

// TestFullBackupOfAStoreThatHasGrown: the first backup of a new cluster is empty. Once the store is much larger than
// that backup, the next one must be a full one.
func TestFullBackupOfAStoreThatHasGrown(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 1, nil)
		kinds := func() string {
			held, err := c.Leader().UpkeepClient().ListBackups(context.Background(), &upkeeppb.ListBackupsRequest{})
			check(t, err)
			var out []string
			for _, m := range held.Backups {
				out = append(out, m.Kind)
			}
			return strings.Join(out, " ")
		}
		c.Put("k", "v")
		time.Sleep(6 * time.Minute)
		c.Put("k", "w")
		time.Sleep(5 * time.Minute)
		if got := kinds(); got != "full incremental incremental" {
			t.Fatal(got)
		}
		for range 20 {
			c.Put("large", strings.Repeat("x", 1<<20))
		}
		time.Sleep(5 * time.Minute)
		c.Put("k", "x")
		time.Sleep(5 * time.Minute)
		if got := kinds(); got != "full incremental incremental full incremental" {
			t.Error(got)
		}
		events := c.Leader().Server().MaintenanceEvents(0)
		found := false
		for _, e := range events {
			found = found || strings.Contains(e.Reason, "are in use, and the last full backup has")
		}
		if !found {
			t.Errorf("the events do not state the reason:\n%s", c.EventLines(events))
		}
	})
}

// TestNewDestination checks that the first backup to a new destination is taken soon after the policy has changed, and that
// it is a full one.
func TestNewDestination(t *testing.T) {
	before, after := t.TempDir(), t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, before, 3, func(u *config.Upkeep) { u.BackupIncrementalInterval = 0 })
		c.Put("k", "v")
		time.Sleep(5 * time.Minute)
		client := c.Leader().UpkeepClient()
		shown, err := client.Status(t.Context(), &upkeeppb.StatusRequest{})
		check(t, err)
		shown.Policy.Backup.Destination = after
		_, err = client.SetPolicy(t.Context(), &upkeeppb.SetPolicyRequest{Policy: shown.Policy})
		check(t, err)
		time.Sleep(5 * time.Minute)
		for _, dir := range []string{before, after} {
			if found := inventoryOf(t, dir).Backups; len(found) != 1 || found[0].Kind != backup.Full {
				t.Errorf("backups in %s: %v", dir, found)
			}
		}
	})
}

// TestRunIsCalledOff cancels a maintenance run. The task in progress must stop, and the cluster must keep working.
func TestRunIsCalledOff(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(time.Second))
		ctx := context.Background()
		victim := c.Follower()
		victim.SlowDisk(10 * time.Second)
		client := c.Leader().UpkeepClient()
		opened, err := client.Run(ctx, &upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG, Members: []uint64{victim.Server().ID()}})
		check(t, err)
		c.Wait("the task to begin", func() bool { return c.Leader().OpenTask().GetReports() > 0 })
		resp, err := client.CancelRun(ctx, &upkeeppb.CancelRunRequest{Reason: "wrong member"})
		check(t, err)
		if resp.Run.GetId() != opened.Run || resp.Run.State != schedulepb.Run_CANCELLED || resp.Run.Message != "cancelled: wrong member" {
			t.Errorf("%v", resp)
		}
		c.WaitFor(5*time.Minute, "the task to stop", func() bool { return c.Leader().OpenTask() == nil })
		victim.SlowDisk(0)
		for _, o := range c.Leader().Maintenance().Outcomes {
			if o.Kind == schedulepb.Kind_DEFRAG && o.Result != schedulepb.Outcome_CANCELLED {
				t.Errorf("unexpected outcome of the task: %v", o)
			}
		}
		if _, err := client.CancelRun(ctx, &upkeeppb.CancelRunRequest{Run: opened.Run}); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("cancelling the run again: %v", err)
		}
		c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG, Members: []uint64{victim.Server().ID()}})
	})
}

// TestHolesAreNotBackedUp checks that a full backup leaves out the free pages that a compaction creates, and can still
// be restored.
func TestHolesAreNotBackedUp(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 1, func(u *config.Upkeep) { u.BackupFullInterval, u.BackupIncrementalInterval = 24*time.Hour, 0 })
		for range 40 {
			c.Put("large", strings.Repeat("x", 1<<20))
		}
		c.Put("large", "small")
		c.Compact(currentMoment(t, c).revision)
		file := int64(0)
		c.Wait("the pages of the compacted revisions to become free", func() bool {
			c.Put("settle", "v") // pages that a commit has freed become available only after the next commit
			s, err := c.Leader().Client().Status(context.Background(), c.Leader().ClientURL())
			check(t, err)
			file = s.DbSize
			time.Sleep(100 * time.Millisecond)
			return s.DbSizeInUse < 2<<20 && file > 32<<20
		})
		before := currentMoment(t, c)
		opened, err := c.Leader().UpkeepClient().Run(context.Background(), &upkeeppb.RunRequest{
			Kind: schedulepb.Kind_BACKUP, Parameters: []*schedulepb.Parameter{{Name: "backup", Value: "full"}},
		})
		check(t, err)
		c.WaitFor(10*time.Minute, "the backup", func() bool {
			return slices.ContainsFunc(c.Leader().Maintenance().Runs, func(r *schedulepb.Run) bool {
				return r.Id == opened.Run && r.State == schedulepb.Run_SUCCEEDED
			})
		})
		r, err := backup.Open(dir)
		check(t, err)
		backups := list(t, r).Backups
		last := backups[len(backups)-1]
		if last.Kind != backup.Full || last.Object.ContentBytes > 4<<20 || last.Verification.Method != backup.MethodRestored {
			t.Errorf("the file has %d bytes, and its backup is %+v", file, last)
		}
		if got, _ := restoreTo(t, r, backup.Target{Revision: before.revision}); got.keys != before.keys || got.hash != before.hash {
			t.Errorf("restored %v, want %v", got, before)
		}
	})
}

// TestBackupsDuringALongRun checks that backups do not wait until all members are defragmented, and the reverse.
func TestBackupsDuringALongRun(t *testing.T) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		c := scheduled(t, dir, 3, func(u *config.Upkeep) { u.BackupFullInterval, u.Settle = time.Minute, 2*time.Minute })
		c.RunMaintenance(&upkeeppb.RunRequest{Kind: schedulepb.Kind_DEFRAG})
		if found := inventoryOf(t, dir).Backups; len(found) != 2 {
			t.Errorf("between three members, the backups were %v:\n%s", found, c.EventLines(c.Events(0)))
		}
	})
}
