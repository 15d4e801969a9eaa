package engine_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// TestEveryVerb executes every verb of the table, in an order in which each of them has something to do.
func TestEveryVerb(t *testing.T) {
	c, client := Start(t, nil)
	Put(t, client, "a")
	done := map[string]bool{}
	for _, step := range []struct{ line, want string }{
		{"status", "leader"},
		{"clock 0", "stands still"}, {"clock 60", "60 times"}, {"clock 1", ""},
		{"hold", "held"}, {"status", "time is held"}, {"step", "no message arrived"}, {"release", "runs again"}, {"message-delay 5ms", "takes 5ms"},
		{"advance 5m", "5m0s passed"}, {"advance until=idle", "passed"},
		{"expect a", "a=value"}, {"check", "have stayed"}, {"timeline", "put a=value"},
		{"client a", "127.0.0.1:"}, {"isolate a", "hang"}, {"disconnect a", "refused until heal"}, {"crash a", "has crashed"},
		{"fail hang prefix=none", "next matching request"},
		{"cut 2", "m2 is cut off"}, {"join 2", "connected"},
		{"slow-link 1 2 20ms", "take 20ms"}, {"narrow-link 1 100000", "100000 bytes"}, {"lose-messages 1 2", "broken"}, {"heal", "no faults"},
		{"fill-disk 1", "full"}, {"empty-disk 1", "free"}, {"slow-disk 1 5ms", "5ms longer"}, {"slow-disk 1 0s", ""}, {"set-clock 1 -2h", "2h0m0s behind"},
		{"pause 3", "paused"}, {"resume 3", "continues"},
		{"stop 1", "has stopped"}, {"advance until=leader", "passed"}, {"start 1", "serves clients"}, {"restart 1", "serves clients"},
		{"lead 2", "m2 is the leader"},
		{"alarm nospace", "NOSPACE"}, {"advance until=alarm", "passed"}, {"disarm", "disarmed the NOSPACE alarm"},
		{"advance until=no-alarm", "passed"}, {"disarm", "nothing to disarm"},
		{"alarm nospace 1", "m1"}, {"alarm corrupt 2", "CORRUPT of m2"}, {"alarm corrupt 3", "m3"},
		{"disarm", "disarmed the CORRUPT alarm and the NOSPACE alarm"},
		{"compact", "compacted"}, {"defrag", "m1, m2, m3"}, {"defrag 1", "m1"},
		{"snapshot", "has saved"}, {"restore bump=100", "m1, m2, m3 continue from revision 102"},
		{"add learner", "m4 was added"}, {"promote 4", "voter"}, {"remove 4", "removed"},
		{"kill 3", "killed"}, {"wipe 3", "deleted"}, {"damage 1", "flipped"},
		{"reset", "empty"}, {"status", "m3"},
	} {
		done[strings.Fields(step.line)[0]] = true
		if said := Do(t, c, step.line); !strings.Contains(said, step.want) {
			t.Errorf("%s: %q, want %q", step.line, said, step.want)
		}
	}
	for _, v := range verbs.Table {
		if !done[v.Name] && !slices.Contains(testedElsewhere, v.Name) || !c.Supports(v) {
			t.Errorf("%s is not tested, or not supported", v.Name)
		}
	}
	Put(t, client, "b")
}

// testedElsewhere are the verbs that need a message under way; see TestMessagesAreLostAndLate.
var testedElsewhere = []string{"drop", "delay"}

func TestRefusals(t *testing.T) {
	c, _ := Start(t, nil)
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"kill 7", http.StatusNotFound, "there is no member 7; the members are m1, m2, m3"},
		{"start 1", http.StatusConflict, "already running"},
		{"resume 1", http.StatusConflict, "not paused"},
		{"wipe 1", http.StatusConflict, "stop or kill it first"},
		{"fail blocked only=defragment by=1s", http.StatusNotImplemented, "only with --like etcd"},
		{"restart 1 --max-txn-ops=1", http.StatusNotImplemented, "flags cannot be changed from here"},
		{"restore old", http.StatusNotFound, `there is no snapshot "old"`},
		{"compact 5", http.StatusConflict, "revision 5 is in the future"},
		{"join 1", http.StatusConflict, "not cut off"},
		{"slow-link 1 1 2s", http.StatusConflict, "name two members"},
	} {
		_, err := Try(t, c, step.line)
		if e := new(verbs.Error); !errors.As(err, &e) || e.Code != step.code || !strings.Contains(e.Message, step.want) {
			t.Errorf("%s: %v, want %d %s", step.line, err, step.code, step.want)
		}
	}
	Do(t, c, "kill 1")
	Do(t, c, "kill 2")
	_, err := Try(t, c, "compact")
	if e := new(verbs.Error); !errors.As(err, &e) || e.Code != http.StatusConflict {
		t.Errorf("without a quorum: %v", err)
	}
	if said := Do(t, c, "start 1"); !strings.Contains(said, "serves clients") {
		t.Error(said)
	}
	// Commands still work while a member is cut off.
	Do(t, c, "cut 1")
	Do(t, c, "start 2")
	Do(t, c, "compact")
	Do(t, c, "alarm nospace")
	Do(t, c, "disarm")
	Do(t, c, "heal")
	Do(t, c, "kill 2")
	Do(t, c, "wipe 2")
	if _, err := Try(t, c, "start 2"); err == nil {
		t.Error("a member without its data has started")
	}
	if state := Status(t, c).Members[1].State; state != "exited" {
		t.Errorf("the member without its data is %s", state)
	}
	Do(t, c, "reset")
}

// TestMissingMajority checks that commands that need a majority name the missing members, and that they neither take
// long nor change anything.
func TestMissingMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	c, _ := Start(t, Frozen)
	for _, fault := range []string{"lead 3", "kill 1", "cut 2"} {
		Do(t, c, fault)
	}
	const missing = "the cluster has no quorum: m1 is stopped, m2 is cut off; " +
		"bring them back with start, resume or join"
	for _, line := range []string{
		"add", "add learner", "promote 3", "remove 1", "remove 3", "lead 3", "alarm nospace", "disarm", "compact", "advance until=leader", "advance until=alarm",
	} {
		before := *Status(t, c).Time
		if said, err := Try(t, c, line); err == nil || err.Error() != missing {
			t.Errorf("%s: %q, %v", line, said, err)
		}
		if passed := Status(t, c).Time.Sub(before); passed > 2*engine.LongestElection {
			t.Errorf("%s took %v", line, passed)
		}
	}
	Do(t, c, "kill 2")
	Do(t, c, "kill 3")
	if said, err := Try(t, c, "defrag"); err == nil {
		t.Errorf("defrag without a member: %q", said)
	}
	Do(t, c, "reset")
	// The election never ends, because messages take longer than the election timeout.
	Do(t, c, "lead 1")
	Do(t, c, "message-delay 10s")
	Do(t, c, "kill 1")
	if _, err := Try(t, c, "advance until=leader"); err == nil || !strings.Contains(err.Error(), "no leader for 5m0s") {
		t.Errorf("messages that take 10 s: %v", err)
	}
}

func TestMembersByRole(t *testing.T) {
	c, _ := Start(t, Frozen)
	for _, step := range [][2]string{
		{"lead 2", ""}, {"pause follower", "m1 is paused"}, {"resume follower", "m1 continues"}, {"kill leader", "m2 was killed"},
		{"slow-disk leader 0s", "the disk of m"}, // waits for the election
		{"start 2", ""}, {"lead m3", ""}, {"cut leader", "m3 is cut off"}, {"join leader", "m3 is connected"},
		{"reset", ""}, {"kill leader", ""}, {"kill leader", "was killed"},
	} {
		if said := Do(t, c, step[0]); !strings.Contains(said, step[1]) {
			t.Errorf("%s: %q, want %q", step[0], said, step[1])
		}
	}
	if _, err := Try(t, c, "kill leader"); err == nil || !strings.Contains(err.Error(), "the cluster has no quorum") {
		t.Errorf("without a leader: %v", err)
	}
}

// TestStoppedByItself checks that commands work after a member has stopped by itself, in this case because it has lost
// its data.
func TestStoppedByItself(t *testing.T) {
	c, _ := Start(t, nil)
	for _, line := range []string{"kill 2", "wipe 2"} {
		Do(t, c, line)
	}
	if said, err := Try(t, c, "start 2"); err == nil {
		t.Fatalf("without its data, %s", said)
	}
	for _, line := range []string{"wipe 2", "lead 3", "remove 2", "add"} {
		Do(t, c, line)
	}
}

// TestFullDisk checks that a command ends although a member can never complete it.
func TestFullDisk(t *testing.T) {
	c, client := Start(t, nil)
	Put(t, client, "k")
	Do(t, c, "fill-disk 1")
	if _, err := Try(t, c, "compact"); err == nil || !strings.Contains(err.Error(), "compact has not finished within 1m0s") {
		t.Error(err)
	}
	Do(t, c, "cut 2")
	if _, err := Try(t, c, "lead 2"); err == nil || err.Error() != "m2 is cut off; join it first" {
		t.Error(err)
	}
}

func TestKeyGoneOfALock(t *testing.T) {
	c, client := Start(t, Frozen)
	for key, ttl := range []int64{20, 3600} {
		Put(t, client, fmt.Sprint("lock/", key), clientv3.WithLease(Must(client.Grant(Request(t), ttl)).ID))
	}
	if Do(t, c, "advance key-gone lock"); Count(t, client, "lock/") != 1 {
		t.Error("the command has not waited for exactly the first holder")
	}
	Put(t, client, "jobs/1")
	Do(t, c, "advance key-gone jobs") // this is no lock
}
