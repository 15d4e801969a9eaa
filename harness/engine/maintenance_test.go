package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/vclock"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// mustShow checks that lines of the timeline match the patterns, in this order.
func mustShow(t *testing.T, c *engine.Cluster, patterns ...string) {
	t.Helper()
	if text := Do(t, c, "timeline"); !regexp.MustCompile(strings.Join(patterns, "(?s:.*)")).MatchString(text) {
		t.Errorf("the timeline lacks one of %q", patterns)
	}
}

func putMegabytes(t *testing.T, client *clientv3.Client, n int) {
	for range n {
		Must(client.Put(Request(t), "large", strings.Repeat("x", 1<<20)))
	}
}

func TestSizesWithAFrozenClock(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) {
		s.Members, s.Speed, s.Configure = 1, 0, func(cfg *config.Config) { cfg.QuotaBackendBytes = 12 << 20 }
	})
	for name, size := range map[string]func() int64{
		"Status": func() int64 { return Must(client.Status(Request(t), c.Endpoints()[0])).DbSize },
		"status": func() int64 { return Status(t, c).Members[0].DBSize },
		"metrics": func() (size int64) {
			response := Must(http.Get("http://" + c.Endpoints()[0] + "/metrics"))
			defer response.Body.Close()
			text := regexp.MustCompile(`\netcd_mvcc_db_total_size_in_bytes (.*)`).FindSubmatch(Must(io.ReadAll(response.Body)))[1]
			return int64(Must(strconv.ParseFloat(string(text), 64)))
		},
	} {
		before := size()
		if putMegabytes(t, client, 1); size() < before+1<<19 {
			t.Errorf("%s: %d bytes before a put of 1 MiB, and %d after it", name, before, size())
		}
	}
	for Status(t, c).Members[0].DBSize <= 6<<20 { // the growth depends on which free pages a commit can reuse
		putMegabytes(t, client, 1)
	}
	Do(t, c, "reset")
	if size := Status(t, c).Members[0].DBSize; size > 6<<20 {
		t.Errorf("the next test begins with %d bytes", size)
	}
}

// Otherwise, the file of the member that a client keeps asking would grow faster than the others.
func TestStatusCommitsAllMembersLikeEtcd(t *testing.T) {
	c, client := Start(t, FrozenLikeEtcd)
	putMegabytes(t, client, 1)
	for member := range 3 {
		Must(ConnectTo(t, c, member+1).Get(Request(t), "k")) // until it has applied the put
	}
	Must(client.Status(Request(t), c.Endpoints()[0]))
	for _, m := range c.Parts().Fleet.All() {
		if file := Must(os.ReadFile(m.Machine.DatabaseFile())); !bytes.Contains(file, bytes.Repeat([]byte("x"), 1<<10)) {
			t.Errorf("%s has not committed the put", m.Name)
		}
	}
}

func TestWatcherAcrossACompaction(t *testing.T) {
	c, other := Start(t, Frozen)
	watcher := Named(t, c, "a")
	first := Put(t, other, "k")
	events := watcher.Watch(Request(t), "k", clientv3.WithRev(first))
	<-events
	Do(t, c, "disconnect a")
	Must(other.Delete(Request(t), "k"))
	last := Put(t, other, "x")
	Put(t, other, "x")
	Do(t, c, fmt.Sprint("compact ", last))
	Do(t, c, "heal")
	if response := <-events; response.CompactRevision != last {
		t.Errorf("%+v, want the compacted revision %d", response, last)
	}
}

func TestRestore(t *testing.T) {
	c, client := Start(t, Frozen)
	saved := Put(t, client, "changed")
	Put(t, client, "lock/first")
	Put(t, client, "stays")
	saved += 2
	Do(t, c, "snapshot early")
	Must(client.Put(Request(t), "changed", "new"))
	Must(client.Delete(Request(t), "lock/first"))
	Put(t, client, "lock/second")
	Put(t, client, "removed")
	for _, line := range []string{"expect changed", "expect lock", "expect removed", "expect stays", "client a", "disconnect a", "kill 1", "kill 2", "restore early"} {
		Do(t, c, line)
	}
	_, err := Try(t, c, "check")
	if !regexp.MustCompile(`^.*changed it to value\n.*replaced it with lock/first.*\n.*removed=value to stay, but a restore has removed it$`).MatchString(fmt.Sprint(err)) {
		t.Errorf("check: %v", err)
	}
	if _, err := Try(t, c, "disconnect a"); err == nil {
		t.Error("the restore has ended the fault of a client")
	}
	if revision := Must(client.Get(Request(t), "stays")).Header.Revision; revision != saved {
		t.Errorf("revision %d after the restore, want %d", revision, saved)
	}
	Do(t, c, "restore early 1000")
	if _, err := client.Get(Request(t), "stays", clientv3.WithRev(saved)); !errors.Is(err, rpctypes.ErrCompacted) || Put(t, client, "k") != saved+1001 {
		t.Errorf("after a bump: %v", err)
	}
	Do(t, c, "reset")
	if _, err := Try(t, c, "restore early"); err == nil {
		t.Error("the snapshot has outlasted its test")
	}
}

func TestOnlineRestoreBreaksAnExpectation(t *testing.T) {
	c, client := Start(t, Frozen)
	before := Put(t, client, "old")
	Put(t, client, "new")
	Do(t, c, "expect new")
	stream := Must(upkeeppb.NewUpkeepClient(client.ActiveConnection()).Restore(Request(t)))
	err := errors.Join(stream.Send(&upkeeppb.RestoreRequest{ToRevision: before, Live: true}), stream.CloseSend())
	for err == nil {
		_, err = stream.Recv()
	}
	if _, failed := Try(t, c, "check"); err != io.EOF || !strings.Contains(fmt.Sprint(failed), "a restore has removed it") {
		t.Errorf("restore: %v; check: %v", err, failed)
	}
	mustShow(t, c, "restore online -> ok", "starts the task restore", `m1,m2,m3 +restored online`)
}

func TestFaultsOfMaintenance(t *testing.T) {
	c, _ := Start(t, Frozen)
	client := ConnectTo(t, c, 2)
	conn := pb.NewMaintenanceClient(client.ActiveConnection()) // unlike etcd's client, it does not repeat calls
	putMegabytes(t, client, 1)
	snapshot := func() error {
		stream, err := conn.Snapshot(Request(t), &pb.SnapshotRequest{})
		for err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	for only, call := range map[string]func() error{
		"compact":    func() error { _, err := client.Compact(Request(t), 2); return err },
		"defragment": func() error { _, err := conn.Defragment(Request(t), &pb.DefragmentRequest{}); return err },
		"alarm": func() error {
			_, err := conn.Alarm(Request(t), &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE})
			return err
		},
		"snapshot": snapshot,
	} {
		for fault, want := range map[string]error{"unavailable": rpctypes.ErrNoLeader, "lost-answer": rpctypes.ErrTimeout} {
			Do(t, c, "fail "+fault+" only="+only)
			Put(t, client, "k")
			if err := rpctypes.Error(call()); err != want {
				t.Errorf("%s with %s: %v", only, fault, err)
			}
		}
	}
	mustShow(t, c, `defragment m2 -> error: .* \[fault: lost-answer; it was applied\]`)
	if err := snapshot(); err != io.EOF {
		t.Error(err)
	}
}

// TestSlowDownloadTakesNoTime checks that a frozen clock does not run while a member waits for the client to read a snapshot.
func TestSlowDownloadTakesNoTime(t *testing.T) {
	c, _ := Start(t, func(s *engine.Settings) { s.Members, s.Speed = 1, 0 })
	client := Must(clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), DialOptions: []grpc.DialOption{grpc.WithInitialWindowSize(1 << 16)}}))
	defer client.Close()
	putMegabytes(t, client, 4)
	before := *Status(t, c).Time
	Must(Must(pb.NewMaintenanceClient(client.ActiveConnection()).Snapshot(Request(t), &pb.SnapshotRequest{})).Recv())
	vclock.Await(t.Context(), time.Minute, func() (rests bool) {
		_, _ = c.Command(t.Context(), func(context.Context) (string, error) { rests = c.Bubble().Calls.Need(time.Now()) == 0; return "", nil })
		return rests
	})
	if passed := Status(t, c).Time.Sub(before); passed > time.Minute {
		t.Errorf("%v passed", passed)
	}
}

func TestTimelineShowsARecovery(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) {
		s.Speed, s.Configure = 0, func(cfg *config.Config) {
			cfg.QuotaBackendBytes, cfg.Upkeep.RecoverNoSpace, cfg.Upkeep.BackupTo = 4<<20, true, t.TempDir()
		}
	})
	for err := error(nil); err == nil; {
		_, err = client.Put(Request(t), "large", strings.Repeat("x", 1<<19))
	}
	Must(upkeeppb.NewUpkeepClient(client.ActiveConnection()).Run(Request(t), &upkeeppb.RunRequest{Kind: schedulepb.Kind_BACKUP}))
	Do(t, c, "compact")
	Do(t, c, "advance 5m")
	// A member may decide to make room just before its alarm is applied. The alarm then ends before the compaction.
	const raised = `m1,m2,m3 +alarm NOSPACE of m\d is raised`
	mustShow(t, c, raised, `m1,m2,m3 +alarm NOSPACE of m\d is lowered`)
	mustShow(t, c, raised, `m1,m2,m3 +compacted the history before revision`,
		`m\d +starts the task defrag: (NOSPACE|the quota of 4.0 MiB is near)`, `m\d +starts to defragment \d.\d MiB`,
		`m\d +defragmented to \d+ KiB`)
	mustShow(t, c, `m\d +ends the task backup: done`)
	Do(t, c, "reset")
	Do(t, c, "advance 1s")
	if text := Do(t, c, "timeline"); strings.Contains(text, "compacted") {
		t.Error("the next test sees the compaction of this one")
	}
}

// TestClientTimesOutDuringADefragmentation checks that a frozen clock does not skip the defragmentation for a client that would give up on etcd.
func TestClientTimesOutDuringADefragmentation(t *testing.T) {
	c, _ := Start(t, func(s *engine.Settings) { s.Members, s.Speed, s.LikeEtcd = 1, 0, true })
	client := Connect(t, c)
	Put(t, client, "k")
	Do(t, c, "defrag by=2s")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := client.Get(ctx, "k"); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

// TestSourceIsNotChanged starts a cluster from the backups of one whose policy takes backups.
func TestSourceIsNotChanged(t *testing.T) {
	repository := t.TempDir()
	original, client := Start(t, func(s *engine.Settings) { s.Members, s.Speed = 1, 0 })
	Put(t, client, "k")
	Must(upkeeppb.NewUpkeepClient(client.ActiveConnection()).SetPolicy(Request(t), &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{
		Backup: &schedulepb.BackupPolicy{Enabled: true, Destination: repository, FullInterval: int64(time.Minute)},
	}}))
	Do(t, original, "advance 30s")
	before := fmt.Sprint(Must(os.ReadDir(repository)))
	from := Must(engine.CopySource(t.Context(), repository, t.TempDir(), backup.OpenStore, t.Output()))
	c, client := Start(t, func(s *engine.Settings) { s.Members, s.Speed, s.From = 1, 0, from })
	Put(t, client, "k2")
	Do(t, c, "advance 10m")
	if after := fmt.Sprint(Must(os.ReadDir(repository))); after != before || strings.Contains(Do(t, c, "timeline"), "backup") {
		t.Errorf("the copy takes backups; the repository had %s, and has %s", before, after)
	}
	if Do(t, c, "reset"); Count(t, Connect(t, c), "k") != 1 {
		t.Error("the reset has not returned to the source")
	}
}

func TestResetOfKeptDataMustBeRepeated(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) { s.Speed, s.KeepsData = 0, true })
	for range 2 {
		Put(t, client, "k")
		_, refusal := Try(t, c, "reset")
		if got, err := client.Get(Request(t), "k"); refusal == nil || err != nil || got.Count != 1 {
			t.Fatalf("the first reset returns %v, and then the key is %v, %v", refusal, got, err)
		}
		Do(t, c, "reset")
		if got, err := client.Get(Request(t), "k"); err != nil || got.Count != 0 {
			t.Fatalf("after the second reset, the key is %v, %v", got, err)
		}
	}
}
