package local

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// steady are the flags for processes on a busy machine.
var steady = append([]string{"--", "--unsafe-no-fsync", "--bcrypt-cost=4"}, proc.Steady()...)

// onProcesses runs a test on a cluster of Upkeep's processes, and on one of etcd's. The second is started as the packages for tests do it.
func onProcesses(t *testing.T, test func(*testing.T, addresses), flags ...string) {
	t.Parallel()
	flags = append(flags, steady...)
	t.Run("upkeep", func(t *testing.T) {
		t.Parallel()
		test(t, run(t, flags...))
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		test(t, runWith(t, []string{"UPKEEP_ETCD=" + proc.Peer(t, "etcd")}, append([]string{"--virtual", "--clock=0"}, flags...)...))
	})
}

// says sends commands. Each is followed by a part of its expected answer.
func (a addresses) says(t *testing.T, steps ...string) {
	t.Helper()
	for i := 0; i < len(steps); i += 2 {
		if code, message := a.post(t, steps[i]); code != http.StatusOK || !strings.Contains(strings.Join(strings.Fields(message), " "), steps[i+1]) {
			t.Fatalf("%s: %d %s, want %q", steps[i], code, message, steps[i+1])
		}
	}
}

// named returns a client with endpoints of its own.
func (a addresses) named(t *testing.T, name string) *clientv3.Client {
	t.Helper()
	_, endpoints := a.post(t, "/client?name="+name)
	return a.client(t, func(c *clientv3.Config) { c.Endpoints = strings.Split(endpoints, ",") })
}

func wantError(t *testing.T, want error) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("the error is %v, want %v", err, want)
		}
	}
}

// TestMembersOfProcesses checks the commands for members and for maintenance.
func TestMembersOfProcesses(t *testing.T) {
	onProcesses(t, func(t *testing.T, a addresses) {
		client, ctx, ok := a.client(t, nil), limited(t), wantError(t, nil)
		old := must[*clientv3.PutResponse](t)(client.Put(ctx, "k", "old")).Header.Revision
		ok(client.Put(ctx, "k", "new"))
		a.says(t, "/compact", "was compacted", "/defrag", "m1, m2, m3", "/advance?until=idle", "passed", "/alarm/nospace", "NOSPACE")
		wantError(t, rpctypes.ErrCompacted)(client.Get(ctx, "k", clientv3.WithRev(old)))
		wantError(t, rpctypes.ErrNoSpace)(client.Put(ctx, "k", "v"))
		a.says(t,
			"/status", "NOSPACE", "/disarm", "disarmed the NOSPACE alarm", "/advance?by=10ms", "passed",
			"/lead/2", "m2 is the leader", "/snapshot", "saved",
			"/kill/1", "killed", "/start/1", "m1 serves", "/restart/1", "m1 serves", "/pause/3", "paused", "/resume/3", "continues",
			"/pause/3", "paused", "/restart/3", "m3 serves",
			"/cut/3", "cut off", "/slow-link/1?to=2&by=1ms", "take 1ms", "/heal", "no faults",
			"/add/learner", "m4 was added", "/promote/4", "voter", "/remove/4", "removed",
			"/timeline", "m2 leads", "/timeline", "defragmented to",
		)
		ok(a.client(t, func(c *clientv3.Config) { c.Endpoints = a.Endpoints[:1] }).Put(ctx, "k", "through the restarted member"))
		a.says(t, "/kill/3", "killed", "/wipe/3", "deleted", "/restore", "continue from revision 3")
		if got := must[*clientv3.GetResponse](t)(client.Get(ctx, "k")); string(got.Kvs[0].Value) != "new" {
			t.Errorf("after the restore: %v", got.Kvs)
		}
		a.says(t, "/alarm/nospace", "NOSPACE", "/pause/1", "paused", "/kill/2", "killed", "/reset", "empty")
		ok(client.Put(ctx, "other", "v"))
		if n := must[*clientv3.GetResponse](t)(client.Get(ctx, "k")).Count; n != 0 {
			t.Error("the key is left after a reset")
		}
		for _, path := range []string{"/advance?by=2h", "/fill-disk/1", "/hold"} {
			if code, message := a.post(t, path); code != http.StatusNotImplemented || !strings.Contains(message, "--virtual") {
				t.Errorf("%s: %d %s", path, code, message)
			}
		}
	})
}

// TestClientsOfProcesses checks the faults between clients and members, and the timeline.
func TestClientsOfProcesses(t *testing.T) {
	onProcesses(t, func(t *testing.T, a addresses) {
		shared, own, ctx, ok := a.client(t, nil), a.named(t, "a"), limited(t), wantError(t, nil)
		a.says(t, "/fail/lost-answer?client=a", "next matching")
		ok(shared.Put(ctx, "other", "v"))
		wantError(t, rpctypes.ErrTimeout)(own.Put(ctx, "lost", "v"))
		if n := must[*clientv3.GetResponse](t)(shared.Get(ctx, "lost")).Count; n != 1 {
			t.Error("the write whose answer was lost is missing")
		}
		for _, path := range []string{"/v3", "/v3beta"} {
			a.says(t, "/fail/unavailable", "next matching")
			for _, want := range []string{"no leader", `"key":"bG9zdA=="`} {
				if _, text := proc.Post(t, "http://"+a.Endpoints[0]+path+"/kv/range", "", `{"key": "bG9zdA=="}`); !strings.Contains(text, want) {
					t.Errorf("with JSON: %s, want %s", text, want)
				}
			}
		}

		watch := own.Watch(ctx, "watched", clientv3.WithCreatedNotify())
		<-watch
		a.says(t, "/isolate?client=a", "hang")
		brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		wantError(t, context.DeadlineExceeded)(own.Get(brief, "lost"))
		ok(shared.Put(ctx, "watched", "v"))
		a.says(t, "/heal", "no faults")
		if r := <-watch; len(r.Events) != 1 {
			t.Errorf("after heal, the watcher received %+v", r)
		}
		a.says(t, "/disconnect?client=a", "until heal")
		ok(shared.Put(ctx, "watched", "v"))
		a.says(t, "/heal", "no faults")
		if r := <-watch; len(r.Events) != 1 {
			t.Errorf("after the client has connected again, the watcher received %+v", r)
		}
		a.says(t, "/fail/compacted", "watcher")
		if r := <-watch; !errors.Is(r.Err(), rpctypes.ErrCompacted) {
			t.Errorf("after fail compacted, the watcher received %+v", r)
		}

		lease := must[*clientv3.LeaseGrantResponse](t)(own.Grant(ctx, 5)).ID
		<-must[<-chan *clientv3.LeaseKeepAliveResponse](t)(own.KeepAlive(ctx, lease))
		ok(own.Put(ctx, "lock", "a", clientv3.WithLease(lease)))
		a.says(t,
			"/expect?key=lock", "lock=a", "/crash?owner=lock", "client a has crashed", "/advance?until=key-gone&key=lock", "passed",
			"/timeline", "expired because a crashed; deleted lock", "/timeline", "[fault: lost-answer; it was applied]",
		)
		if code, message := a.post(t, "/check"); code != http.StatusConflict || !strings.Contains(message, "its lease has expired") {
			t.Errorf("check: %d %s", code, message)
		}
	}, "--members=1")
}

// TestTLSAndUsersOfProcesses checks that commands work while authentication is enabled.
func TestTLSAndUsersOfProcesses(t *testing.T) {
	onProcesses(t, checkTLSAndUsers, "--tls", "--members=2")
}

// TestProcessesLikeEtcd checks that UPKEEP_LIKE reaches the processes, and that commands work while one of them is blocked.
func TestProcessesLikeEtcd(t *testing.T) {
	t.Parallel()
	a := runWith(t, []string{"UPKEEP_LIKE=etcd"}, append([]string{"--members=1"}, steady...)...)
	client, ctx := a.client(t, nil), limited(t)
	a.says(t, "/defrag?by=1h", "blocks m1", "/status", "m1")
	brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	wantError(t, context.DeadlineExceeded)(client.Get(brief, "k"))
	a.says(t, "/reset", "empty")
	wantError(t, nil)(client.Get(ctx, "k"))
}
