package cmdline

import (
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/upkeep-kv/upkeep/internal/printable"
)

// Any text arrives as one word, after the message has been completed, escaped for a terminal, and read by a shell.
func FuzzPaste(f *testing.F) {
	for _, text := range []string{
		"", "m1", "a  b", "it's", `"a"`, `a\b`, `\`, "$HOME", "$(id)", "`id`", "a\nb\n", "\t1", "\xff", "ü\u202e", "*",
		"~", "#", "a;b", "{a,b}", "%s", "restore", "a --data-dir b", "' --endpoints '", "`upkeepctl del a`",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "\x00") || strings.HasPrefix(text, "-") {
			return // no argument has a zero byte, and a flag is the caller's choice
		}
		c := Connection{"--endpoints=a:1", Word("--key=" + text)}
		message := printable.Line(c.Complete(c.Complete("run " + Ctl("get", text, "--a="+text) + ", it's `safe`")))
		var parsed []*syntax.Word
		for word, err := range syntax.NewParser().WordsSeq(strings.NewReader(strings.Split(message, "`")[1])) {
			if err != nil {
				t.Fatalf("%s: %v", message, err)
			}
			parsed = append(parsed, word)
		}
		got, err := expand.Fields(nil, parsed...)
		want := []string{"upkeepctl", "get", text, "--a=" + text, "--endpoints=a:1", "--key=" + text}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", message, got, err)
		}
	})
}

func TestComplete(t *testing.T) {
	c := Connection{"--endpoints=a:1", "--discovery-srv=b", "--user=u"}
	const all = " --endpoints=a:1 --discovery-srv=b --user=u"
	for _, test := range []struct{ before, added, after string }{
		{"`upkeepctl compaction 5", all, "`."},
		{"`etcdctl member list", all, "`"},
		{"`upkeepctl restore --online FILE", all, "`"},
		{"`upkeepctl snapshot save FILE", all, "`"},
		{"`upkeepctl del --prefix", all, " -- -k`"},
		{"`upkeepctl member remove 1 --endpoints=c:1", " --user=u", "`"},
		{before: "`upkeepctl snapshot restore FILE`"},
		{before: "`upkeepctl restore --from /a`"},
		{before: "`upkeepctl defrag --data-dir /a`"},
		{before: "`upkeepctl backup list --repository /a`"},
		{before: "`openssl rand -hex 32`, and upkeepctl"},
	} {
		if got, want := c.Complete(test.before+test.after), test.before+test.added+test.after; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestMember(t *testing.T) {
	for name, want := range map[string]string{"m 1": "m 1", "": "ab", "--disarm": "ab"} {
		if got := Member(name, 0xab); got != want {
			t.Errorf("%q: %s, want %s", name, got, want)
		}
	}
}
