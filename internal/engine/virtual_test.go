package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/virtualtime"
)

// start starts a cluster of three members and a client. The client runs in real time, like a client in another program.
func start(t *testing.T, change func(*Settings)) (*Cluster, *clientv3.Client) {
	t.Helper()
	s := Settings{Members: 3, Speed: 1, DataDir: t.TempDir(), Listen: func(int) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }}
	if change != nil {
		change(&s)
	}
	c, err := Start(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c, connect(t, c)
}

func connect(t *testing.T, c *Cluster) *clientv3.Client {
	t.Helper()
	return dial(t, c.Endpoints()...)
}

// connectTo returns a client of one member.
func connectTo(t *testing.T, c *Cluster, member int) *clientv3.Client {
	t.Helper()
	return dial(t, c.clientURL(nameOf(member)).Host)
}

func dial(t *testing.T, endpoints ...string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func frozen(s *Settings) { s.Speed = 0 }

func try(t *testing.T, c *Cluster, line string) (string, error) {
	t.Helper()
	command, err := verbs.ParseLine(line)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	said, err := c.Do(t.Context(), command)
	t.Logf("%6.1f ms  %s: %s %v", float64(time.Since(begin).Microseconds())/1000, line, said, err)
	return said, err
}

func do(t *testing.T, c *Cluster, line string) string {
	t.Helper()
	said, err := try(t, c, line)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return said
}

func status(t *testing.T, c *Cluster) verbs.Status {
	t.Helper()
	s, err := c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// request returns the context for a request of a client. It ends after five minutes of real time, so that the test does not hang. On a busy
// machine, the whole test can take longer than a minute.
func request(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func put(t *testing.T, client *clientv3.Client, key string, options ...clientv3.OpOption) int64 {
	t.Helper()
	response, err := client.Put(request(t), key, "value", options...)
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	return response.Header.Revision
}

func count(t *testing.T, client *clientv3.Client, key string) int64 {
	t.Helper()
	response, err := client.Get(request(t), key, clientv3.WithPrefix())
	if err != nil {
		t.Fatalf("get %s: %v", key, err)
	}
	return response.Count
}

// TestEveryVerb executes every verb of the table, in an order in which each of them has something to do.
func TestEveryVerb(t *testing.T) {
	c, client := start(t, nil)
	put(t, client, "a")
	done := map[string]bool{}
	for _, step := range []struct{ line, want string }{
		{"status", "leader"},
		{"clock 0", "stands still"}, {"clock 60", "60 times"}, {"clock 1", ""},
		{"hold", "held"}, {"status", "time is held"}, {"step", "no message arrived"}, {"release", "runs again"}, {"message-delay 5ms", "takes 5ms"},
		{"advance 2h", "2h0m0s passed"}, {"advance until=idle", "passed"},
		{"expect a", "a=value"}, {"check", "have stayed"}, {"timeline", "put a=value"},
		{"client a", "127.0.0.1:"}, {"isolate a", "hang"}, {"disconnect a", "refused until heal"}, {"crash a", "has crashed"},
		{"fail hang prefix=none", "next matching request"},
		{"cut 2", "m2 is cut off"}, {"join 2", "connected"},
		{"slow-link 1 2 20ms", "take 20ms"}, {"narrow-link 1 100000", "100000 bytes"}, {"lose-messages 1 2", "broken"}, {"heal", "no faults"},
		{"fill-disk 1", "full"}, {"empty-disk 1", "free"}, {"slow-disk 1 5ms", "5ms longer"}, {"slow-disk 1 0s", ""}, {"set-clock 1 -2h", "2h0m0s behind"},
		{"pause 3", "paused"}, {"resume 3", "continues"},
		{"stop 1", "has stopped"}, {"advance until=leader", "passed"}, {"start 1", "serves clients"}, {"restart 1", "serves clients"},
		{"lead 2", "m2 is the leader"},
		{"alarm nospace", "NOSPACE"}, {"advance until=alarm", "passed"}, {"disarm", "no alarm"}, {"advance until=no-alarm", "passed"}, {"alarm corrupt 2", "CORRUPT of m2"}, {"disarm", ""},
		{"compact", "compacted"}, {"defrag", "m1, m2, m3"}, {"defrag 1", "m1"},
		{"snapshot", "has saved"}, {"restore bump=100", "m1, m2, m3 continue from revision 102"},
		{"add learner", "m4 was added"}, {"promote 4", "voter"}, {"remove 4", "removed"},
		{"kill 3", "killed"}, {"wipe 3", "deleted"}, {"damage 1", "flipped"},
		{"reset", "empty"}, {"status", "m3"},
	} {
		done[strings.Fields(step.line)[0]] = true
		if said := do(t, c, step.line); !strings.Contains(said, step.want) {
			t.Errorf("%s: %q, want %q", step.line, said, step.want)
		}
	}
	for _, v := range verbs.Table {
		if !done[v.Name] && !slices.Contains(testedElsewhere, v.Name) || !c.Supports(v) {
			t.Errorf("%s is not tested, or not supported", v.Name)
		}
	}
	put(t, client, "b")
}

// testedElsewhere are the verbs that need a message under way; see TestMessagesAreLostAndLate.
var testedElsewhere = []string{"drop", "delay"}

func TestRefusals(t *testing.T) {
	c, _ := start(t, nil)
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"kill 7", http.StatusNotFound, "there is no member 7; the members are m1, m2, m3"},
		{"start 1", http.StatusConflict, "already running"},
		{"resume 1", http.StatusConflict, "not paused"},
		{"wipe 1", http.StatusConflict, "stop or kill it first"},
		{"restore old", http.StatusNotFound, `there is no snapshot "old"`},
		{"compact 5", http.StatusConflict, "revision 5 is in the future"},
		{"join 1", http.StatusConflict, "not cut off"},
		{"slow-link 1 1 2s", http.StatusConflict, "name two members"},
	} {
		_, err := try(t, c, step.line)
		if e := new(verbs.Error); !errors.As(err, &e) || e.Code != step.code || !strings.Contains(e.Message, step.want) {
			t.Errorf("%s: %v, want %d %s", step.line, err, step.code, step.want)
		}
	}
	do(t, c, "kill 1")
	do(t, c, "kill 2")
	_, err := try(t, c, "compact")
	if e := new(verbs.Error); !errors.As(err, &e) || e.Code != http.StatusConflict {
		t.Errorf("without a quorum: %v", err)
	}
	if said := do(t, c, "start 1"); !strings.Contains(said, "serves clients") {
		t.Error(said)
	}
	// Commands still work while a member is cut off.
	do(t, c, "cut 1")
	do(t, c, "start 2")
	do(t, c, "compact")
	do(t, c, "alarm nospace")
	do(t, c, "disarm")
	do(t, c, "heal")
	do(t, c, "kill 2")
	do(t, c, "wipe 2")
	if _, err := try(t, c, "start 2"); err == nil {
		t.Error("a member without its data has started")
	}
	if state := status(t, c).Members[1].State; state != "exited" {
		t.Errorf("the member without its data is %s", state)
	}
	do(t, c, "reset")
}

// TestMissingMajority checks that commands that need a majority name the missing members, and that they neither take
// long nor change anything.
func TestMissingMajority(t *testing.T) {
	c, _ := start(t, nil)
	for _, fault := range []string{"lead 3", "kill 1", "cut 2"} {
		do(t, c, fault)
	}
	const missing = "a majority of the members is missing: m1 is stopped, m2 is cut off; bring them back with start, resume or join"
	for _, line := range []string{
		"add", "add learner", "promote 3", "remove 1", "remove 3", "lead 3", "alarm nospace", "disarm", "compact", "advance until=leader", "advance until=alarm",
	} {
		before := *status(t, c).Time
		if said, err := try(t, c, line); err == nil || err.Error() != missing {
			t.Errorf("%s: %q, %v", line, said, err)
		}
		if passed := status(t, c).Time.Sub(before); passed > 2*longestElection {
			t.Errorf("%s took %v", line, passed)
		}
	}
	do(t, c, "kill 2")
	do(t, c, "kill 3")
	if said, err := try(t, c, "defrag"); err == nil {
		t.Errorf("defrag without a member: %q", said)
	}
	do(t, c, "reset")
	// The election never ends, because messages take longer than the election timeout.
	do(t, c, "lead 1")
	do(t, c, "message-delay 10s")
	do(t, c, "kill 1")
	if _, err := try(t, c, "advance until=leader"); err == nil || !strings.Contains(err.Error(), "no leader for 5m0s") {
		t.Errorf("messages that take 10 s: %v", err)
	}
}

func TestMembersByRole(t *testing.T) {
	c, _ := start(t, frozen)
	for _, step := range [][2]string{
		{"lead 2", ""}, {"pause follower", "m1 is paused"}, {"resume follower", "m1 continues"}, {"kill leader", "m2 was killed"},
		{"slow-disk leader 0s", "the disk of m"}, // waits for the election
		{"start 2", ""}, {"lead m3", ""}, {"cut leader", "m3 is cut off"}, {"join leader", "m3 is connected"},
		{"reset", ""}, {"kill leader", ""}, {"kill leader", "was killed"},
	} {
		if said := do(t, c, step[0]); !strings.Contains(said, step[1]) {
			t.Errorf("%s: %q, want %q", step[0], said, step[1])
		}
	}
	if _, err := try(t, c, "kill leader"); err == nil || !strings.Contains(err.Error(), "a majority of the members is missing") {
		t.Errorf("without a leader: %v", err)
	}
}

// TestStoppedByItself checks that commands work after a member has stopped by itself, in this case because it has lost
// its data.
func TestStoppedByItself(t *testing.T) {
	c, _ := start(t, nil)
	for _, line := range []string{"kill 2", "wipe 2"} {
		do(t, c, line)
	}
	if said, err := try(t, c, "start 2"); err == nil {
		t.Fatalf("without its data, %s", said)
	}
	for _, line := range []string{"wipe 2", "lead 3", "remove 2", "add"} {
		do(t, c, line)
	}
}

// TestFullDisk checks that a command ends although a member can never complete it.
func TestFullDisk(t *testing.T) {
	c, client := start(t, nil)
	put(t, client, "k")
	do(t, c, "fill-disk 1")
	if _, err := try(t, c, "compact"); err == nil || !strings.Contains(err.Error(), "compact has not finished within 1m0s") {
		t.Error(err)
	}
	do(t, c, "cut 2")
	if _, err := try(t, c, "lead 2"); err == nil || err.Error() != "m2 is cut off; join it first" {
		t.Error(err)
	}
}

// TestRefusedRemoval checks that clients can still reach a member that the cluster has refused to remove.
func TestRefusedRemoval(t *testing.T) {
	c, _ := start(t, nil)
	do(t, c, "kill 2")
	if said, err := try(t, c, "remove 3"); err == nil {
		t.Fatalf("m1 alone would have no majority, but %s", said)
	} else if !strings.HasSuffix(err.Error(), ": m2 is stopped") {
		t.Errorf("the missing member is not named: %v", err)
	}
	put(t, connectTo(t, c, 3), "k")
}

// TestFrozenClock checks that time passes only for requests that need it.
func TestFrozenClock(t *testing.T) {
	c, client := start(t, frozen)
	begin := *status(t, c).Time
	watch := client.Watch(request(t), "a", clientv3.WithPrefix())
	for i := range 50 {
		put(t, client, fmt.Sprint("a", i))
	}
	for seen := 0; seen < 50; {
		response := <-watch
		if response.Err() != nil {
			t.Fatal(response.Err())
		}
		seen += len(response.Events)
	}
	if passed := status(t, c).Time.Sub(begin); passed > 100*time.Millisecond {
		t.Errorf("%v passed for 50 puts", passed)
	}
	for _, m := range status(t, c).Members {
		if m.Role == "leader" {
			do(t, c, "kill "+m.Name)
		}
	}
	// Use a new client. The old one may not have noticed yet that its connection has ended.
	put(t, connect(t, c), "needs an election")
	response, err := http.Get("http://" + c.Endpoints()[0] + "/health")
	if err == nil {
		response.Body.Close()
	}
	before := *status(t, c).Time
	if passed := before.Sub(begin); passed < time.Second || passed > time.Minute {
		t.Errorf("%v passed for an election", passed)
	}
	time.Sleep(100 * time.Millisecond) // virtual time must not pass meanwhile
	if passed := status(t, c).Time.Sub(before); passed > time.Millisecond {
		t.Errorf("%v passed without a request", passed)
	}
}

// TestRequestsAfterKill checks that the command "kill" returns only after the clients have noticed the end of the member, so that their
// next requests go to another one. An idle HTTP/1 client does not notice it, and must not delay the command.
func TestRequestsAfterKill(t *testing.T) {
	c, _ := start(t, frozen)
	shortest := hangUpTime
	for round := range 30 {
		victim := round%3 + 1
		client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints()[victim-1:][:1]})
		if err != nil {
			t.Fatal(err)
		}
		put(t, client, "connects to the member")
		idle, err := http.Get("http://" + c.Endpoints()[victim-1] + "/version")
		if err != nil {
			t.Fatal(err)
		}
		defer idle.Body.Close()
		client.SetEndpoints(c.Endpoints()...)
		begin := time.Now()
		do(t, c, fmt.Sprint("kill ", victim))
		shortest = min(shortest, time.Since(begin))
		put(t, client, "goes to another member")
		client.Close()
		do(t, c, fmt.Sprint("start ", victim))
	}
	if shortest > hangUpTime/2 {
		t.Errorf("each kill took %v or more", shortest)
	}
}

func TestClockFollowsRealTime(t *testing.T) {
	real := time.Now() // before the start: on a busy machine, virtual time may lag at first, and then catch up
	c, _ := start(t, func(s *Settings) { s.Speed = 100 })
	begin := *status(t, c).Time
	const minute = time.Minute
	for status(t, c).Time.Sub(begin) < minute {
		if time.Since(real) > minute {
			t.Fatal("virtual time is slower than real time")
		}
		time.Sleep(10 * time.Millisecond) // in real time
	}
	if passed := time.Since(real); passed < minute/200 {
		t.Errorf("a minute passed in %v at a speed of 100", passed)
	}
}

// TestLeases checks which leases survive the command "advance".
func TestLeases(t *testing.T) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			c, client := start(t, func(s *Settings) { s.StrictLeases = strict })
			other := connect(t, c)
			keep := func(client *clientv3.Client, key string, keeps bool) {
				lease, err := client.Grant(request(t), 10)
				if err != nil {
					t.Fatal(err)
				}
				put(t, client, key, clientv3.WithLease(lease.ID))
				if !keeps {
					return
				}
				kept, err := client.KeepAlive(t.Context(), lease.ID)
				if err != nil {
					t.Fatal(err)
				}
				<-kept
			}
			keep(client, "kept", true)
			keep(client, "left", false)
			keep(other, "disconnected", true)
			do(t, c, "advance 1m")
			want := map[string]int64{"kept": 1, "left": 0, "disconnected": 1}
			if strict {
				want = map[string]int64{}
			}
			for _, key := range []string{"kept", "left", "disconnected"} {
				if got := count(t, client, key); got != want[key] {
					t.Errorf("%s: %d keys, want %d", key, got, want[key])
				}
			}
			if strict {
				return
			}
			other.Close()
			do(t, c, "advance until=key-gone key=disconnected")
			do(t, c, "kill 1")
			do(t, c, "advance 1m")
			if count(t, client, "kept") != 1 {
				t.Error("the lease of a connected client has expired after a member was killed")
			}
		})
	}
}

func TestReset(t *testing.T) {
	c, client := start(t, nil)
	ctx := request(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, fault := range []string{"pause 2", "cut 1", "alarm nospace", "kill 3", "clock 0"} {
		put(t, client, "a")
		must(client.Grant(ctx, 1000))
		must(client.UserAdd(ctx, "root", "x"))
		must(client.UserGrantRole(ctx, "root", "root"))
		must(client.RoleAdd(ctx, "reader"))
		must(client.AuthEnable(ctx))
		do(t, c, fault)
		do(t, c, "reset")
		begin := time.Now()
		do(t, c, "reset")
		t.Logf("the second reset took %v", time.Since(begin))
		leases, err := client.Leases(ctx)
		must(leases, err)
		users, err := client.UserList(ctx)
		must(users, err)
		roles, err := client.RoleList(ctx)
		must(roles, err)
		if n := count(t, client, "") + int64(len(leases.Leases)+len(users.Users)+len(roles.Roles)); n > 0 {
			t.Errorf("after %s and a reset, %d keys, leases, users and roles are left", fault, n)
		}
		s := status(t, c)
		for _, m := range s.Members {
			if m.State != "serving" || m.Cut || len(m.Alarms) > 0 || *s.Speed != 1 {
				t.Errorf("after %s and a reset: %+v", fault, m)
			}
		}
	}
}

// TestResetIsCheap checks that a reset does little work. It measures the allocated memory, because the duration depends on the load of the
// machine.
func TestResetIsCheap(t *testing.T) {
	if virtualtime.RaceDetector {
		t.Skip("the race detector allocates memory, too")
	}
	c, _ := start(t, nil)
	// After "kill 1", the reset starts one member. After "remove 1", it replaces all members.
	for harm, limit := range map[string]uint64{"kill 1": 4 << 20, "remove 1": 5 << 20} {
		const resets = 5
		var sum uint64
		for range resets {
			do(t, c, harm)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			do(t, c, "reset")
			runtime.ReadMemStats(&after)
			sum += after.TotalAlloc - before.TotalAlloc
		}
		if bytes := sum / resets; bytes > limit {
			t.Errorf("a reset after %s allocates %d bytes, want at most %d", harm, bytes, limit)
		} else {
			t.Logf("a reset after %s allocates %d bytes", harm, bytes)
		}
	}
}

// TestIdleConnections checks that members do not close client connections that are idle for hours of virtual time.
func TestIdleConnections(t *testing.T) {
	c, client := start(t, nil)
	watch := client.Watch(request(t), "a")
	address := c.Endpoints()[0]
	silent, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ask := func() {
		t.Helper()
		if _, err := fmt.Fprintf(silent, "GET /version HTTP/1.1\r\nHost: %s\r\n\r\n", address); err != nil {
			t.Fatal(err)
		}
		answer := make([]byte, 1000)
		if n, err := silent.Read(answer); err != nil || !strings.Contains(string(answer[:n]), "200 OK") {
			t.Fatalf("%s, %v", answer[:n], err)
		}
	}
	ask()
	// This gRPC client never answers pings.
	mute, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	if _, err := io.WriteString(mute, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"); err != nil {
		t.Fatal(err)
	}
	do(t, c, "advance 3h")
	ask()
	put(t, client, "a")
	if response := <-watch; len(response.Events) != 1 {
		t.Errorf("the watcher received %+v", response)
	}
	if err := mute.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, mute); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection of a client that does not answer pings ended with %v", err)
	}
}

// TestLargeValues moves more data than the buffers of a connection hold, in both directions.
func TestLargeValues(t *testing.T) {
	c, client := start(t, frozen)
	value := strings.Repeat("v", 1<<20)
	for i := range 8 {
		if _, err := client.Put(request(t), fmt.Sprint("k", i), value); err != nil {
			t.Fatal(err)
		}
	}
	if n := count(t, client, "k"); n != 8 {
		t.Errorf("%d keys", n)
	}
	response, err := http.Post("http://"+c.Endpoints()[1]+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"aw==","range_end":"bA=="}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || len(text) < 8<<20 {
		t.Errorf("%d bytes, %v", len(text), err)
	}
}
