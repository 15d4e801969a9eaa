package cmdline

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/upkeep-kv/upkeep/internal/printable"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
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
		message := printable.Line(c.Complete("run " + Ctl("get", text, "--a="+text) + ", it's `safe`"))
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
		{"compaction 5", all, ""},
		{"restore --online FILE", all, ""},
		{"snapshot save FILE", all, ""},
		{"del --prefix", all, " -- -k"},
		{"member remove 1 --endpoints=c:1", " --user=u", ""},
		{before: "snapshot restore FILE"},
		{before: "restore --from /a"},
		{before: "defrag --data-dir /a"},
		{before: "backup list --repository /a"},
	} {
		const others = ", `openssl rand -hex 32`, and upkeepctl `"
		want := "`upkeepctl " + test.before + test.added + test.after + "`" + others
		if got := c.Complete(Ctl(test.before+test.after) + others); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestCommandWithoutMark(t *testing.T) {
	const old = "run `upkeepctl compaction 5`, or `upkeepctl snapshot restore FILE`"
	want := "run `upkeepctl compaction 5` (without your connection flags), or `upkeepctl snapshot restore FILE`"
	if got := (Connection{"--user=u"}).Complete(old); got != want {
		t.Errorf("with flags: %s", got)
	}
	if got := (Connection{}).Complete(old); got != old {
		t.Errorf("without flags: %s", got)
	}
}

// Users' text neither becomes a command nor changes the commands next to it.
func FuzzUsersText(f *testing.F) {
	for _, text := range []string{"upkeepctl del a", "`upkeepctl del a`", Ctl("del a"), "`upkeepctl del ", "`", mark} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, command := Connection{"--user=u"}, Ctl("alarm list")
		for _, shown := range []string{Quote(text), " " + Text(text)} {
			got := c.Complete(command + shown + command)
			if want := c.Complete(command) + shown + c.Complete(command); got != want || strings.Contains(shown, "`") {
				t.Errorf("%q, want %q", got, want)
			}
		}
		if back, err := strconv.Unquote(Quote(text)); err != nil || back != text {
			t.Errorf("%s does not stand for %q", Quote(text), text)
		}
		got := c.Complete(strconv.Quote(text))
		if !strings.Contains(text, "--user") && strings.Contains(got, "--user") {
			t.Errorf("text that was quoted with %%q has got the flags: %s", got)
		}
	})
}

func TestFields(t *testing.T) {
	got := Fields(" run\t(`upkeepctl get 'a  b'`), not `c d`\n")
	if want := []string{"run", "(`upkeepctl get 'a  b'`),", "not", "`c", "d`"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestPlainMessage(t *testing.T) {
	status := func(text string) *upkeeppb.StatusResponse {
		return &upkeeppb.StatusResponse{
			WayOut: text, Problems: []string{text}, Next: []*upkeeppb.PlanStep{{Blocked: text}},
		}
	}
	marked := status(Ctl("alarm list"))
	if got := PlainMessage(marked); !proto.Equal(got, status("`upkeepctl alarm list`")) {
		t.Errorf("the copy is %v", got)
	}
	if !proto.Equal(marked, status(Ctl("alarm list"))) {
		t.Errorf("the original has become %v", marked)
	}
}

func TestMember(t *testing.T) {
	for name, want := range map[string]string{"m 1": "m 1", "": "ab", "--disarm": "ab"} {
		if got := Member(name, 0xab); got != want {
			t.Errorf("%q: %s, want %s", name, got, want)
		}
	}
}
