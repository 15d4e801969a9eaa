package steps

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

// patience is the timeout of a wait. It allows for a slow, busy machine.
const patience = 2 * time.Minute

// longestPause limits the time between two checks of a wait. It doubles up to this limit, because most waits are short.
const longestPause = 200 * time.Millisecond

// victim is a cluster with one member that is killed repeatedly.
type victim struct {
	t     *testing.T
	c     *proc.Cluster
	m     *proc.Member
	watch *proc.Changes // pauses m before each change of a file
	load  *writes.Counters
	// clients contains the client of each member that has been asked for one.
	clients sync.Map
	// names replaces directories by short names.
	names *strings.Replacer
}

// start starts members, writes values of the given total size, and deletes half of them.
func start(t *testing.T, members, megabytes int, flags ...string) *victim {
	t.Helper()
	flags = append(flags, "--upkeep-defrag=false", "--upkeep-check-interval=0", "--upkeep-settle=0s")
	c := proc.Start(t, proc.Build(t, "upkeep"), members, flags...)
	v := &victim{t: t, c: c}
	v.kill(c.Members[0])
	client := c.Client()
	rng := rand.New(rand.NewPCG(uint64(members), 9))
	random := make([]byte, 64<<10)
	for i := range 16 * megabytes {
		for j := range random {
			random[j] = byte(rng.Uint32())
		}
		if _, err := client.Put(t.Context(), fmt.Sprintf("big/%04d", i), string(random)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.Delete(t.Context(), "big/", clientv3.WithRange(fmt.Sprintf("big/%04d", 8*megabytes))); err != nil {
		t.Fatal(err)
	}
	v.load = writes.StartCounters(t, 4, 100*time.Millisecond, c.Client())
	return v
}

// kill selects the member that the following operations kill.
func (v *victim) kill(m *proc.Member) {
	v.t.Helper()
	if v.m != nil {
		v.watch.Ask(nil)
	}
	m.Stop()
	v.intercept(m)
	m.Restart()
	if err := v.watch.Err(); err != nil {
		v.t.Skipf("system calls cannot be intercepted: %v", err)
	}
}

// intercept makes the test intercept the file changes of m, from its next start on. m must not be running.
func (v *victim) intercept(m *proc.Member) {
	v.t.Helper()
	root := filepath.Dir(v.t.TempDir())
	v.m, v.watch = m, m.WatchChanges(root)
	v.names = strings.NewReplacer(m.DataDir, "data", root+"/", "")
}

// client returns the same client of a member each time, because every client keeps trying to connect to a killed member.
func (v *victim) client(m *proc.Member) *clientv3.Client {
	client, ok := v.clients.Load(m)
	if !ok {
		client, _ = v.clients.LoadOrStore(m, m.Client())
	}
	return client.(*clientv3.Client)
}

func (v *victim) upkeep() upkeeppb.UpkeepClient {
	return upkeeppb.NewUpkeepClient(v.client(v.m).ActiveConnection())
}

// whileAlive returns a context that ends when the member ends.
func (v *victim) whileAlive() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(v.t.Context(), patience)
	exited := v.m.Exited()
	go func() {
		select {
		case <-exited:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// requestRun requests a maintenance run of the member. It returns the ID of this run, and the ID of the newest run
// before the request. It fails if the member dies.
func (v *victim) requestRun(kind schedulepb.Kind, parameters map[string]string) (run, before uint64, err error) {
	ctx, cancel := v.whileAlive()
	defer cancel()
	member, err := v.client(v.m).Status(ctx, v.m.ClientURL)
	if err != nil {
		return 0, 0, err
	}
	if before, err = v.newest(ctx); err != nil {
		return 0, 0, err
	}
	request := &upkeeppb.RunRequest{Kind: kind, Members: []uint64{member.Header.MemberId}}
	for name, value := range parameters {
		request.Parameters = append(request.Parameters, &schedulepb.Parameter{Name: name, Value: value})
	}
	resp, err := v.upkeep().Run(ctx, request, grpc.WaitForReady(true))
	if err != nil {
		return 0, before, err
	}
	return resp.Run, before, nil
}

// maintenance returns an operation that requests maintenance of the member.
func (v *victim) maintenance(kind schedulepb.Kind, parameters map[string]string) func() ongoing {
	return func() ongoing {
		v.t.Helper()
		run, before, err := v.requestRun(kind, parameters)
		over := func() bool {
			ctx, cancel := context.WithTimeout(v.t.Context(), 2*time.Second)
			defer cancel()
			return err != nil || v.endedRun(ctx, v.upkeep(), run) != nil
		}
		finish := func() {
			v.t.Helper()
			// The member may have died before it received the request. If its schedule has no new run, send the request
			// again.
			if err != nil {
				ctx, cancel := v.whileAlive()
				defer cancel()
				if run, err = v.newest(ctx); err == nil && run == before || before == 0 {
					run, _, err = v.requestRun(kind, parameters)
				}
			}
			if err != nil {
				v.t.Fatalf("%s: %v", kind, err)
			}
			v.waitRun(run)
		}
		return ongoing{over, finish}
	}
}

// newest returns the ID of the newest maintenance run.
func (v *victim) newest(ctx context.Context) (id uint64, err error) {
	status, err := v.upkeep().Status(ctx, &upkeeppb.StatusRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return 0, err
	}
	for _, run := range status.Runs {
		id = max(id, run.Id)
	}
	return id, nil
}

// endedRun returns the run with the given ID if it has ended, and otherwise nil.
func (v *victim) endedRun(ctx context.Context, client upkeeppb.UpkeepClient, id uint64) *schedulepb.Run {
	status, err := client.Status(ctx, &upkeeppb.StatusRequest{})
	if err != nil {
		return nil
	}
	for _, run := range status.Runs {
		if run.Id == id && run.State != schedulepb.Run_OPEN {
			return run
		}
	}
	return nil
}

// waitRun waits until a run has succeeded, even if its member was killed.
func (v *victim) waitRun(id uint64) {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.t.Context(), patience)
	defer cancel()
	client := v.upkeep()
	for pause := 10 * time.Millisecond; routine.Sleep(ctx, pause) == nil; pause = min(2*pause, longestPause) {
		if run := v.endedRun(ctx, client, id); run != nil {
			if run.State != schedulepb.Run_SUCCEEDED {
				v.t.Fatalf("run %d did not succeed: %s\n%v", id, run.Message, run.Outcomes)
			}
			return
		}
	}
	v.t.Fatalf("run %d did not end within %v", id, patience)
}

// end compares all members with the acknowledged writes and with each other, and checks their files.
func (v *victim) end() {
	v.t.Helper()
	v.load.Stop()
	v.checkLoad()
	writes.CheckHashes(v.t, v.c)
	for _, m := range v.c.Members {
		m.Stop()
		v.checkFiles(m)
	}
}

// checkDatabase checks the database of a member for damage.
func (v *victim) checkDatabase(m *proc.Member) {
	v.t.Helper()
	problems, err := backend.Check(v.t.Context(), filepath.Join(m.DataDir, "member", "snap", "db"))
	if err != nil || len(problems) > 0 {
		v.t.Errorf("database of %s: %v, %v", m.Name, problems, err)
	}
}

// checkFiles checks the database of a member for damage, and its directory for temporary files.
func (v *victim) checkFiles(m *proc.Member) {
	v.t.Helper()
	v.checkDatabase(m)
	if left := leftovers(m); len(left) > 0 {
		v.t.Errorf("%s: temporary files that were not removed: %v", m.Name, left)
	}
}

// permanent matches the names of files that are not temporary.
var permanent = regexp.MustCompile(`^(member/snap/(db|db\.seal|log\.id|lineage\.json|index\.checkpoint|` +
	`[0-9a-f-]+\.snap|[0-9a-f]{64}\.restore\.db)|member/wal/([0-9a-f-]+\.wal|[01]\.tmp)|safety/.*)$`)

// leftovers returns the temporary files of a member. There must be none when no operation is in progress. The staged
// file of an abandoned online restore does not count: the member keeps it for an hour, in case the command that uses it
// still arrives.
func leftovers(m *proc.Member) (left []string) {
	_ = filepath.WalkDir(m.DataDir, func(path string, d fs.DirEntry, err error) error {
		if err != nil { // the file was removed meanwhile
			return nil
		}
		name := strings.TrimPrefix(path, m.DataDir+"/")
		if !permanent.MatchString(name) && !d.IsDir() {
			left = append(left, name)
		}
		return nil
	})
	return left
}

// checkLoad checks all numbers acknowledged so far. The writers may still run.
func (v *victim) checkLoad() {
	v.t.Helper()
	v.load.CheckAll(v.c)
}
