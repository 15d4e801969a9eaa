package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/harness/history"
)

// hasLines checks that a text has lines that match the patterns, in this order.
func hasLines(t *testing.T, text string, patterns ...string) {
	t.Helper()
	rest := text
	for _, pattern := range patterns {
		found := regexp.MustCompile(`(?m)` + pattern).FindStringIndex(rest)
		if found == nil {
			t.Fatalf("no line matches %s at its place in\n%s", pattern, text)
		}
		rest = rest[found[1]:]
	}
}

func TestTimeline(t *testing.T) {
	c, shared := start(t, frozen)
	put(t, shared, "earlier")
	do(t, c, "reset")
	a, b := named(t, c, "a"), named(t, c, "b")
	key := lock(t, a, "lock")
	put(t, b, "job", clientv3.WithLease(must(b.Grant(request(t), 30)).ID))
	must(b.Revoke(request(t), must(b.Grant(request(t), 5)).ID))
	for range 3 {
		count(t, shared, "job")
	}
	must(shared.UserAdd(request(t), "user", "secret"))
	put(t, shared, "line\nbreak")
	for _, line := range []string{"expect lock", "kill leader", "crash a", "advance 1m"} {
		do(t, c, line)
	}
	text := do(t, c, "timeline")
	hasLines(t, text,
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
	hasLines(t, line.Text(), `^\(301 of the older lines are omitted\)$`, `first command$`, `request 301 `, `request 599 `)
}

func TestExpect(t *testing.T) {
	c, client := start(t, frozen)
	ctx := request(t)
	never := clientv3.Compare(clientv3.Version("k"), "=", 0)
	for want, change := range map[string]func(clientv3.LeaseID){
		"": func(clientv3.LeaseID) {
			put(t, client, "k") // the same value
			must(client.Delete(ctx, "a", clientv3.WithRange("k")))
			must(client.Txn(ctx).If(never).Then(clientv3.OpDelete("k")).Commit())
		},
		"has changed it to other": func(clientv3.LeaseID) { must(client.Txn(ctx).If(never).Else(clientv3.OpPut("k", "other")).Commit()) },
		"has deleted it":          func(clientv3.LeaseID) { must(client.Delete(ctx, "a", clientv3.WithFromKey())) },
		"has revoked its lease":   func(lease clientv3.LeaseID) { must(client.Revoke(ctx, lease)) },
	} {
		lease := must(client.Grant(ctx, 100)).ID
		put(t, client, "k", clientv3.WithLease(lease))
		do(t, c, "expect k")
		if change(lease); want != "" {
			refused(t, c, "check", "the test expects k=value to stay, but client "+want)
		}
		do(t, c, "check")
	}
}

// TestCheckAfterCleanup checks that only the holder may give up an expected key, and only after the last command.
func TestCheckAfterCleanup(t *testing.T) {
	c, other := start(t, frozen)
	a, ctx := named(t, c, "a keep=granted"), request(t)
	for want, change := range map[string]func(clientv3.LeaseID){
		"":                      func(lease clientv3.LeaseID) { must(a.Delete(ctx, "k")); must(a.Revoke(ctx, lease)) },
		"a has changed it":      func(clientv3.LeaseID) { must(a.Put(ctx, "k", "other")) },
		"a has revoked":         func(lease clientv3.LeaseID) { must(a.Revoke(ctx, lease)); do(t, c, "advance 1s") },
		"client has deleted it": func(clientv3.LeaseID) { must(other.Delete(ctx, "k")) },
	} {
		lease := newLease(t, a)
		put(t, a, "k", clientv3.WithLease(lease))
		do(t, c, "expect k")
		if change(lease); want != "" {
			refused(t, c, "check after-cleanup", want)
		}
		do(t, c, "check after-cleanup")
	}
}

func TestSavedPage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	c, client := start(t, func(s *Settings) { s.Speed, s.RecordDir = 0, dir })
	put(t, client, "k")
	do(t, c, "advance 1m")
	must(c.Do(t.Context(), verbs.Command{Verb: "reset", FromProgram: true}))
	put(t, client, "recorded")
	if delay := c.messages.Delay(); delay != 0 {
		t.Errorf("the recording delays messages by %v", delay)
	}
	for _, file := range []string{"a-script-b.html", "a-script-b-2.html"} {
		said := must(c.Do(t.Context(), verbs.Command{Verb: "timeline", Name: "../a </script> b"}))
		path := filepath.Join(dir, file)
		page := string(must(os.ReadFile(path)))
		if !strings.HasSuffix(said, path) || !strings.Contains(page, "put recorded") || strings.Contains(page, "a </script> b") {
			t.Errorf("%s\nThe page has %d bytes.", said, len(page))
		}
	}
	if recorded := must(c.Recording(t.Context(), 0)); recorded.Time > 1000 {
		t.Errorf("the recording is %g ms long, and includes the earlier test", recorded.Time)
	}
}
