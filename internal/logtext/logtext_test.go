package logtext

import (
	"bytes"
	"strings"
	"testing"
)

func TestShort(t *testing.T) {
	t.Setenv("TZ", "UTC")
	for _, c := range []struct{ line, want string }{
		{`{"level":"info","ts":"x","caller":"a/b.go:1","msg":"ready to serve client requests"}`, `x ready to serve client requests`},
		{`{"level":"warn","ts":"x","logger":"raft","msg":"slow","took":"1.2s","n":12345678901234567,"list":["a", "b"],"text":"two words","stacktrace":"s"}`,
			`x WARN raft: slow took=1.2s n=12345678901234567 list=["a","b"] text="two words"`},
		{`{"level":"fatal","ts":"x","msg":"m","error":"line\nline"}`, `x FATAL m error=line⏎line`},
		{`{"level":"debug","ts":"x","msg":"m","long":"` + strings.Repeat("a", 300) + `"}`, `x DEBUG m long=` + strings.Repeat("a", 200) + `…`},
		{`{"level":"info","ts":"x","msg":"m","a":"` + strings.Repeat("é", 90) + `","b":"` + strings.Repeat("b", 90) + `"}`, `x m a=` + strings.Repeat("é", 90) + ` b=` + strings.Repeat("b", 54) + `…`},
		{`{"level":"error","ts":"x","msg":"m","a":"` + strings.Repeat("a", 150) + `","b":"` + strings.Repeat("b", 150) + `"}`, `x ERROR m a=` + strings.Repeat("a", 150) + ` b=` + strings.Repeat("b", 150)},
		{`{"level":"error","ts":"x","msg":"m","error":"` + strings.Repeat("a", 500) + ` do this"}`, `x ERROR m error="` + strings.Repeat("a", 500) + ` do this"`},
		{`{"level":"info","ts":"x","msg":"m","server-name":"\u001b[2J"}`, `x m server-name="\x1b[2J"`},
		{`panic: oh`, `panic: oh`},
		{`{"no":"message"}`, `{"no":"message"}`},
		{`{"msg":"cut`, `{"msg":"cut`},
		{``, ``},
	} {
		if got := Short(false, c.line); got != c.want {
			t.Errorf("%s\n  %s, want\n  %s", c.line, got, c.want)
		}
	}
	if got := shortTime("2026-01-02T10:04:05.123456Z"); len(got) != len("10:04:05.123") || !strings.HasSuffix(got, ":05.123") {
		t.Errorf("time is %q", got)
	}
}

func TestWriter(t *testing.T) {
	var b bytes.Buffer
	lines := `{"level":"warn","msg":"a"}` + "\n" + `{"level":"info","msg":"b"}` + "\n"
	if n, err := (Writer{To: &b, Colours: true}).Write([]byte(lines)); n != len(lines) || err != nil {
		t.Errorf("%d, %v", n, err)
	}
	if want := " \x1b[33mWARN \x1b[0ma\n b\n"; b.String() != want {
		t.Errorf("%q, want %q", &b, want)
	}
}
