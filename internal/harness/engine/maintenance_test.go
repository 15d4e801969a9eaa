package engine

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

	"github.com/upkeep-kv/upkeep/internal/harness/vclock"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// mustShow checks that lines of the timeline match the patterns, in this order.
func mustShow(t *testing.T, c *Cluster, patterns ...string) {
	t.Helper()
	if text := do(t, c, "timeline"); !regexp.MustCompile(strings.Join(patterns, "(?s:.*)")).MatchString(text) {
		t.Errorf("the timeline lacks one of %q", patterns)
	}
}

func putMegabytes(t *testing.T, client *clientv3.Client, n int) {
	for range n {
		must(client.Put(request(t), "large", strings.Repeat("x", 1<<20)))
	}
}

func TestSizesWithAFrozenClock(t *testing.T) {
	c, client := start(t, func(s *Settings) {
		s.Members, s.Speed, s.Configure = 1, 0, func(cfg *config.Config) { cfg.QuotaBackendBytes = 12 << 20 }
	})
	for name, size := range map[string]func() int64{
		"Status": func() int64 { return must(client.Status(request(t), c.Endpoints()[0])).DbSize },
		"status": func() int64 { return status(t, c).Members[0].DBSize },
		"metrics": func() (size int64) {
			response := must(http.Get("http://" + c.Endpoints()[0] + "/metrics"))
			defer response.Body.Close()
			text := regexp.MustCompile(`\netcd_mvcc_db_total_size_in_bytes (.*)`).FindSubmatch(must(io.ReadAll(response.Body)))[1]
			return int64(must(strconv.ParseFloat(string(text), 64)))
		},
	} {
		before := size()
		if putMegabytes(t, client, 1); size() < before+1<<19 {
			t.Errorf("%s: %d bytes before a put of 1 MiB, and %d after it", name, before, size())
		}
	}
	putMegabytes(t, client, 4)
	do(t, c, "reset")
	if size := status(t, c).Members[0].DBSize; size > 6<<20 {
		t.Errorf("the next test begins with %d bytes", size)
	}
}

// Otherwise, the file of the member that a client keeps asking would grow faster than the others.
func TestStatusCommitsAllMembersLikeEtcd(t *testing.T) {
	c, client := start(t, frozenLikeEtcd)
	putMegabytes(t, client, 1)
	for member := range 3 {
		must(connectTo(t, c, member+1).Get(request(t), "k")) // until it has applied the put
	}
	must(client.Status(request(t), c.Endpoints()[0]))
	for _, m := range c.fleet.All() {
		if file := must(os.ReadFile(m.Machine.DatabaseFile())); !bytes.Contains(file, bytes.Repeat([]byte("x"), 1<<10)) {
			t.Errorf("%s has not committed the put", m.Name)
		}
	}
}

func TestWatcherAcrossACompaction(t *testing.T) {
	c, other := start(t, frozen)
	watcher := named(t, c, "a")
	first := put(t, other, "k")
	events := watcher.Watch(request(t), "k", clientv3.WithRev(first))
	<-events
	do(t, c, "disconnect a")
	must(other.Delete(request(t), "k"))
	last := put(t, other, "x")
	put(t, other, "x")
	do(t, c, fmt.Sprint("compact ", last))
	do(t, c, "heal")
	if response := <-events; response.CompactRevision != last {
		t.Errorf("%+v, want the compacted revision %d", response, last)
	}
}

func TestRestore(t *testing.T) {
	c, client := start(t, frozen)
	saved := put(t, client, "changed")
	put(t, client, "lock/first")
	put(t, client, "stays")
	saved += 2
	do(t, c, "snapshot early")
	must(client.Put(request(t), "changed", "new"))
	must(client.Delete(request(t), "lock/first"))
	put(t, client, "lock/second")
	put(t, client, "removed")
	for _, line := range []string{"expect changed", "expect lock", "expect removed", "expect stays", "client a", "disconnect a", "kill 1", "kill 2", "restore early"} {
		do(t, c, line)
	}
	_, err := try(t, c, "check")
	if !regexp.MustCompile(`^.*changed it to value\n.*replaced it with lock/first.*\n.*removed=value to stay, but a restore has removed it$`).MatchString(fmt.Sprint(err)) {
		t.Errorf("check: %v", err)
	}
	if _, err := try(t, c, "disconnect a"); err == nil {
		t.Error("the restore has ended the fault of a client")
	}
	if revision := must(client.Get(request(t), "stays")).Header.Revision; revision != saved {
		t.Errorf("revision %d after the restore, want %d", revision, saved)
	}
	do(t, c, "restore early 1000")
	if _, err := client.Get(request(t), "stays", clientv3.WithRev(saved)); !errors.Is(err, rpctypes.ErrCompacted) || put(t, client, "k") != saved+1001 {
		t.Errorf("after a bump: %v", err)
	}
	do(t, c, "reset")
	if _, err := try(t, c, "restore early"); err == nil {
		t.Error("the snapshot has outlasted its test")
	}
}

func TestOnlineRestoreBreaksAnExpectation(t *testing.T) {
	c, client := start(t, frozen)
	before := put(t, client, "old")
	put(t, client, "new")
	do(t, c, "expect new")
	stream := must(upkeeppb.NewUpkeepClient(client.ActiveConnection()).Restore(request(t)))
	err := errors.Join(stream.Send(&upkeeppb.RestoreRequest{ToRevision: before, Live: true}), stream.CloseSend())
	for err == nil {
		_, err = stream.Recv()
	}
	if _, failed := try(t, c, "check"); err != io.EOF || !strings.Contains(fmt.Sprint(failed), "a restore has removed it") {
		t.Errorf("restore: %v; check: %v", err, failed)
	}
	mustShow(t, c, "restore online -> ok", "starts the task restore", `m1,m2,m3 +restored online`)
}

func TestFaultsOfMaintenance(t *testing.T) {
	c, _ := start(t, frozen)
	client := connectTo(t, c, 2)
	conn := pb.NewMaintenanceClient(client.ActiveConnection()) // unlike etcd's client, it does not repeat calls
	putMegabytes(t, client, 1)
	snapshot := func() error {
		stream, err := conn.Snapshot(request(t), &pb.SnapshotRequest{})
		for err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	for only, call := range map[string]func() error{
		"compact":    func() error { _, err := client.Compact(request(t), 2); return err },
		"defragment": func() error { _, err := conn.Defragment(request(t), &pb.DefragmentRequest{}); return err },
		"alarm": func() error {
			_, err := conn.Alarm(request(t), &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE})
			return err
		},
		"snapshot": snapshot,
	} {
		for fault, want := range map[string]error{"unavailable": rpctypes.ErrNoLeader, "lost-answer": rpctypes.ErrTimeout} {
			do(t, c, "fail "+fault+" only="+only)
			put(t, client, "k")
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
	c, _ := start(t, func(s *Settings) { s.Members, s.Speed = 1, 0 })
	client := must(clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), DialOptions: []grpc.DialOption{grpc.WithInitialWindowSize(1 << 16)}}))
	defer client.Close()
	putMegabytes(t, client, 4)
	before := *status(t, c).Time
	must(must(pb.NewMaintenanceClient(client.ActiveConnection()).Snapshot(request(t), &pb.SnapshotRequest{})).Recv())
	vclock.Await(t.Context(), time.Minute, func() (rests bool) {
		_, _ = c.command(t.Context(), func(context.Context) (string, error) { rests = c.bubble.Calls.Need(time.Now()) == 0; return "", nil })
		return rests
	})
	if passed := status(t, c).Time.Sub(before); passed > time.Minute {
		t.Errorf("%v passed", passed)
	}
}

func TestTimelineShowsARecovery(t *testing.T) {
	c, client := start(t, func(s *Settings) {
		s.Speed, s.Configure = 0, func(cfg *config.Config) {
			cfg.QuotaBackendBytes, cfg.Upkeep.RecoverNoSpace, cfg.Upkeep.BackupTo = 4<<20, true, t.TempDir()
		}
	})
	for err := error(nil); err == nil; {
		_, err = client.Put(request(t), "large", strings.Repeat("x", 1<<19))
	}
	must(upkeeppb.NewUpkeepClient(client.ActiveConnection()).Run(request(t), &upkeeppb.RunRequest{Kind: schedulepb.Kind_BACKUP}))
	do(t, c, "compact")
	do(t, c, "advance 5m")
	mustShow(t, c, `m1,m2,m3 +alarm NOSPACE of m\d is raised`, `m1,m2,m3 +compacted the history before revision`,
		`m\d +starts the task defrag: NOSPACE`, `m\d +starts to defragment \d.\d MiB`, `m\d +defragmented to \d+ KiB`, `m1,m2,m3 +alarm NOSPACE of m\d is lowered`)
	mustShow(t, c, `m\d +ends the task backup: done`)
	do(t, c, "reset")
	do(t, c, "advance 1s")
	if text := do(t, c, "timeline"); strings.Contains(text, "compacted") {
		t.Error("the next test sees the compaction of the reset")
	}
}

// TestClientTimesOutDuringADefragmentation checks that a frozen clock does not skip the defragmentation for a client that would give up on etcd.
func TestClientTimesOutDuringADefragmentation(t *testing.T) {
	c, _ := start(t, func(s *Settings) { s.Members, s.Speed, s.LikeEtcd = 1, 0, true })
	client := connect(t, c)
	put(t, client, "k")
	do(t, c, "defrag by=2s")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := client.Get(ctx, "k"); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

// TestSourceIsNotChanged starts a cluster from the backups of one whose policy takes backups.
func TestSourceIsNotChanged(t *testing.T) {
	repository := t.TempDir()
	original, client := start(t, func(s *Settings) { s.Members, s.Speed = 1, 0 })
	put(t, client, "k")
	must(upkeeppb.NewUpkeepClient(client.ActiveConnection()).SetPolicy(request(t), &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{
		Backup: &schedulepb.BackupPolicy{Enabled: true, Destination: repository, FullInterval: int64(time.Minute)},
	}}))
	do(t, original, "advance 30s")
	before := fmt.Sprint(must(os.ReadDir(repository)))
	from := must(CopySource(t.Context(), repository, t.TempDir(), backup.OpenStore))
	c, client := start(t, func(s *Settings) { s.Members, s.Speed, s.From = 1, 0, from })
	put(t, client, "k2")
	do(t, c, "advance 10m")
	if after := fmt.Sprint(must(os.ReadDir(repository))); after != before || strings.Contains(do(t, c, "timeline"), "backup") {
		t.Errorf("the copy takes backups; the repository had %s, and has %s", before, after)
	}
	if do(t, c, "reset"); count(t, connect(t, c), "k") != 1 {
		t.Error("the reset has not returned to the source")
	}
}

func TestResetOfKeptDataMustBeRepeated(t *testing.T) {
	c, client := start(t, func(s *Settings) { s.Speed, s.KeepsData = 0, true })
	for range 2 {
		put(t, client, "k")
		_, refusal := try(t, c, "reset")
		if got, err := client.Get(request(t), "k"); refusal == nil || err != nil || got.Count != 1 {
			t.Fatalf("the first reset returns %v, and then the key is %v, %v", refusal, got, err)
		}
		do(t, c, "reset")
		if got, err := client.Get(request(t), "k"); err != nil || got.Count != 0 {
			t.Fatalf("after the second reset, the key is %v, %v", got, err)
		}
	}
}
