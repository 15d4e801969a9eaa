package history_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/harness/engine"
	. "github.com/upkeep-kv/upkeep/internal/harness/enginetest"
	"github.com/upkeep-kv/upkeep/internal/harness/history"
	"github.com/upkeep-kv/upkeep/internal/harness/verbs"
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
	for i := 0; i < 600; i += 2 { // two at a time, answered in reverse order
		first, second := line.Request("a", fmt.Sprint("put ", i)), line.Request("a", fmt.Sprint("put ", i+1))
		second("ok", true)
		first("ok", true)
	}
	line.Request("b", "put b")("ok", true)
	line.Request("a", "put 600")("error", false)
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
