package history_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

func TestTimeline(t *testing.T) {
	c, shared := Start(t, Frozen)
	Put(t, shared, "earlier")
	Do(t, c, "reset")
	a, b := Named(t, c, "a"), Named(t, c, "b")
	key := Lock(t, a, "lock")
	Put(t, b, "job", clientv3.WithLease(Must(b.Grant(Request(t), 30)).ID))
	Must(b.Revoke(Request(t), Must(b.Grant(Request(t), 5)).ID))
	for range 3 {
		Count(t, shared, "job")
	}
	Must(shared.UserAdd(Request(t), "user", "secret"))
	Put(t, shared, "line\nbreak")
	for _, line := range []string{"expect lock", "kill leader", "crash a", "advance 1m"} {
		Do(t, c, line)
	}
	text := Do(t, c, "timeline")
	HasLines(t, text,
		`^Timeline of the cluster, in virtual time from \d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z:$`,
		`^ +0\.000s  m\d +leads$`,
		`a +grant a lease of 10 s -> lease [0-9a-f]+$`,
		`a +if create\(`+key+`\) = 0: put `+key+`="" with lease .* -> revision \d+$`,
		`client +get prefix job -> job=value \(3 times\)$`,
		`client +UserAdd -> ok$`,
		`put "line\\nbreak"=value`,
		`test +kill leader -> m\d was killed$`,
		`m\d +starts an election$`, `^ +[1-9]\.\d+s  m\d +leads, in term \d+$`,
		`^ +1\d\.\d+s  cluster +lease \w+ expired because a crashed; deleted `+key+`$`,
		`>>> +the test expects `+key+`="" to stay, but its lease has expired$`,
		`^ +3\d\.\d+s  cluster +lease \w+ expired because b never renewed it; deleted job$`)
	if strings.Contains(text, "earlier") || strings.Contains(text, "secret") || strings.Count(text, "expired because") != 2 {
		t.Errorf("the timeline shows too much:\n%s", text)
	}
}

func TestTimelineNamesTheMemberOfAWatcher(t *testing.T) {
	c, _ := Start(t, Frozen)
	<-ConnectTo(t, c, 2).Watch(t.Context(), "cfg/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	Do(t, c, "cut 2")
	HasLines(t, Do(t, c, "timeline"), `watch prefix cfg/ on m2$`, `cut 2 -> m2 `)
}

func TestTimelineNamesTheMembersOfFailedRequests(t *testing.T) {
	c, _ := Start(t, Frozen)
	for _, member := range []int{3, 2, 3} {
		if _, err := ConnectTo(t, c, member).Get(Request(t), "k", clientv3.WithRev(100)); err == nil {
			t.Fatal("a future revision was read")
		}
	}
	Count(t, ConnectTo(t, c, 1), "k")
	HasLines(t, Do(t, c, "timeline"), `get k on m2,m3 -> error: .* \(3 times\)$`, `get prefix k -> nothing$`)

	var line history.Timeline
	line.RequestTo("m2", "a", "put k")
	HasLines(t, line.Text(), `put k -> no answer yet from m2$`)
}

// TestTimelineMarksWritesThatOutliveTheirTimeout lets the same put time out twice. The next leader overwrites the first
// one. The second one waits for slow disks.
func TestTimelineMarksWritesThatOutliveTheirTimeout(t *testing.T) {
	c, _ := Start(t, Frozen)
	client := ConnectTo(t, c, 1)
	for _, faults := range [][2]string{
		{"lead 1,cut 1", "advance 10s,heal,advance 10s"},
		{"lead 1,slow-disk 1 20s,slow-disk 2 20s,slow-disk 3 20s", "heal,advance 1m"},
	} {
		for line := range strings.SplitSeq(faults[0], ",") {
			Do(t, c, line)
		}
		if _, err := client.Put(Request(t), "job", "1"); err == nil {
			t.Fatalf("the put has succeeded after %s", faults[0])
		}
		for line := range strings.SplitSeq(faults[1], ",") {
			Do(t, c, line)
		}
	}
	if version := Must(client.Get(Request(t), "job")).Kvs[0].Version; version != 1 {
		t.Fatalf("%d puts were applied", version)
	}
	HasLines(t, Do(t, c, "timeline"), `put job=1 on m1 -> error: .*, after [\d.]+s$`,
		`slow-disk 3 .*\n.*put job=1 on m1 -> error: .*, after [\d.]+s \[it was applied, at [\d.]+s\]$`)
}

// TestTimelineBlamesOnlyAFrozenClock waits as long in a test with a running clock as in one that has frozen it.
func TestTimelineBlamesOnlyAFrozenClock(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	running, _ := Start(t, func(s *engine.Settings) { s.Speed = 1 })
	frozen, _ := Start(t, func(s *engine.Settings) { s.Speed = 1 })
	Do(t, frozen, "clock 0")
	blames := func(c *engine.Cluster) bool {
		text := Must(c.Do(t.Context(), verbs.Command{Verb: "timeline", FromProgram: true}))
		return strings.Contains(text, "has frozen the clock")
	}
	for deadline := time.Now().Add(time.Minute); !blames(frozen); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the timeline does not mention the frozen clock")
		}
	}
	Do(t, frozen, "reset")
	if blames(running) || blames(frozen) {
		t.Errorf("the clock is blamed although it runs: %v; in the next test: %v", blames(running), blames(frozen))
	}
}

func TestFullTimeline(t *testing.T) {
	var line history.Timeline
	line.Note(history.ByTest, "first command")
	for i := range 600 {
		line.Ask("a", fmt.Sprint("request ", i))("ok")
	}
	HasLines(t, line.Text(), `^\(301 of the older lines are omitted\)$`, `first command$`, `request 301 `, `request 599 `)
}

func TestTimelineFoldsWrites(t *testing.T) {
	var line history.Timeline
	wrote := history.Answer{Text: "ok", Wrote: true}
	for i := 0; i < 600; i += 2 { // two at a time, answered in reverse order
		first := line.RequestTo("m1", "a", fmt.Sprint("put ", i))
		line.RequestTo("m1", "a", fmt.Sprint("put ", i+1))(wrote)
		first(wrote)
	}
	line.RequestTo("m1", "b", "put b")(wrote)
	line.RequestTo("m1", "a", "put 600")(history.Answer{Text: "error"})
	HasLines(t, line.Text(), `put 0 `, `put 9 .*\n +a +\(589 more writes\)\n.*put 599 `, `put b`, `put 600 -> error$`)
}

func TestSavedPage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	c, client := Start(t, func(s *engine.Settings) { s.Speed, s.RecordDir = 0, dir })
	Put(t, client, "k")
	Do(t, c, "advance 1m")
	Must(c.Do(t.Context(), verbs.Command{Verb: "reset", FromProgram: true}))
	Put(t, client, "recorded")
	if delay := c.Parts().Messages.Delay(); delay != 0 {
		t.Errorf("the recording delays messages by %v", delay)
	}
	for _, file := range []string{"a-script-b.html", "a-script-b-2.html"} {
		said := Must(c.Do(t.Context(), verbs.Command{Verb: "timeline", Name: "../a </script> b"}))
		path := filepath.Join(dir, file)
		page := string(Must(os.ReadFile(path)))
		if !strings.HasSuffix(said, path) || !strings.Contains(page, "put recorded") || strings.Contains(page, "a </script> b") {
			t.Errorf("%s\nThe page has %d bytes.", said, len(page))
		}
	}
	if recorded := Must(c.Recording(t.Context(), 0)); recorded.Time > 1000 {
		t.Errorf("the recording is %g ms long, and includes the earlier test", recorded.Time)
	}
}
