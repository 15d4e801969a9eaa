package verbs

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTypedAndRequested(t *testing.T) {
	for _, c := range []struct {
		typed, path string
		want        Command
	}{
		{"kill 2", "/kill/2", Command{Verb: "kill", Member: 2}},
		{"m2", "/start/m2", Command{Verb: "start", Member: 2}},
		{"slow-disk 2 200ms", "/slow-disk/2?by=200ms", Command{Verb: "slow-disk", Member: 2, By: 200 * time.Millisecond}},
		{"advance 1d", "/advance?by=1d", Command{Verb: "advance", By: 24 * time.Hour}},
		{"advance until=key-gone key=a=b", "/advance?until=key-gone&key=a%3Db", Command{Verb: "advance", Until: "key-gone", Key: "a=b"}},
		{"advance 1d12h", "/advance?by=1d12h", Command{Verb: "advance", By: 36 * time.Hour}},
		{"narrow-link 1 1KiB", "/narrow-link/1?rate=1024", Command{Verb: "narrow-link", Member: 1, Rate: 1024}},
		{"restore bump=0", "/restore?bump=0", Command{Verb: "restore"}},
		{"advance leader", "/advance?until=leader", Command{Verb: "advance", Until: "leader"}},
		{"advance key-gone a", "/advance?until=key-gone&key=a", Command{Verb: "advance", Until: "key-gone", Key: "a"}},
		{"alarm nospace 2", "/alarm/nospace?member=2", Command{Verb: "alarm", What: "nospace", Member: 2}},
		{"alarm nospace", "/alarm/nospace", Command{Verb: "alarm", What: "nospace"}},
		{"slow-link 1 3 2s", "/slow-link/1?to=3&by=2s", Command{Verb: "slow-link", Member: 1, To: 3, By: 2 * time.Second}},
		{"cut leader", "/cut/leader", Command{Verb: "cut", Member: Leader}},
		{"crash owner=a", "/crash?owner=a", Command{Verb: "crash", Owner: "a"}},
		{"set-clock 3 -2h", "/set-clock/3?by=-2h", Command{Verb: "set-clock", Member: 3, By: -2 * time.Hour}},
	} {
		if got, err := ParseLine(c.typed); err != nil || got != c.want {
			t.Errorf("%s: %+v, %v", c.typed, got, err)
		}
		if got, err := ParseLine(c.want.String()); err != nil || got != c.want {
			t.Errorf("%s: %+v, %v", c.want, got, err)
		}
		u, err := url.Parse(c.path)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseRequest(u.Path, u.Query()); err != nil || got != c.want {
			t.Errorf("%s: %+v, %v", c.path, got, err)
		}
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for typed, want := range map[string]string{
		"":                            "type help",
		"put greeting hello":          "run `upkeepctl put`",
		"kil 2":                       "did you mean kill?",
		"kill":                        "kill needs an argument; usage: kill MEMBER",
		"kill two":                    "numbered from 1",
		"kill 2 3":                    "takes no argument",
		"advance":                     "such as by=2h",
		"advance 5":                   "has a unit",
		"advance -5s":                 "cannot go back",
		"slow-disk 1 -5s":             "must not be negative",
		"advance by=1h until=idle":    "either a duration or a condition",
		"advance until=key-gone":      "needs the key",
		"alarm full":                  "one of nospace, corrupt",
		"crash":                       "either a client or the key",
		"client a:b":                  "at most 40 letters",
		"fail late":                   "needs a duration",
		"fail hang share=20":          "at most 1",
		"fail hang count=0":           "at least 1",
		"fail lost-answer only=reads": "never applies to reads",
		"compact 0":                   "from 1 to",
		"restore bump=-1":             "from 0 to",
		"clock NaN":                   "0 to 1000000",
	} {
		if _, err := ParseLine(typed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", typed, err, want)
		}
	}
}

func TestSeveralMembers(t *testing.T) {
	for typed, want := range map[string][]Command{
		"kill 2 m3 2":          {{Verb: "kill", Member: 2}, {Verb: "kill", Member: 3}},
		"2 M3":                 {{Verb: "start", Member: 2}, {Verb: "start", Member: 3}},
		"Restart  2":           {{Verb: "restart", Member: 2}},
		"lose-messages 1 2":    {{Verb: "lose-messages", Member: 1, To: 2}},
		"heal":                 {{Verb: "heal"}},
		"slow-disk 1 2s":       {{Verb: "slow-disk", Member: 1, By: 2 * time.Second}},
		"restart 2 --a=1 --b":  {{Verb: "restart", Member: 2, Flags: "--a=1 --b"}},
		"restart 1 2 flags=-a": {{Verb: "restart", Member: 1, Flags: "-a"}, {Verb: "restart", Member: 2, Flags: "-a"}},
		"restart 1 flags=a":    nil, "restart --a": nil, "kill 1 --a": nil,
		"fail blocked by=1s": nil, "fail blocked only=defragment": nil,
		"alarm nospace by=1": nil, "kill 2 x": nil, "": nil,
	} {
		if got, err := ParseLines(typed); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%q: %+v, %v", typed, got, err)
		}
	}
}

func TestHelpFitsATerminal(t *testing.T) {
	help := HelpText(func(v Verb) bool { return v.Name != "kill" })
	for line := range strings.Lines(help) {
		if len(line) > 81 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
	if !strings.Contains(help, "  slow-disk MEMBER BY\n    Delay") || strings.Contains(help, "  kill MEMBER") {
		t.Errorf("help:\n%s", help)
	}
}

type fake struct{ last Command }

func (f *fake) Do(_ context.Context, c Command) (string, error) {
	if f.last = c; c.Member > 3 {
		return "", Conflict("there is no member %d; they are 1 to 3", c.Member)
	}
	return "done", nil
}
func (*fake) Status(context.Context) (Status, error) {
	return Status{Members: []MemberStatus{{Number: 1, Name: "m1", State: "exited"}}}, nil
}
func (*fake) Supports(v Verb) bool { return !v.Virtual }

func TestHandler(t *testing.T) {
	f := &fake{}
	h := Handler(f)
	for _, c := range []struct {
		method, path string
		code         int
		body         string
	}{
		{http.MethodPost, "/kill/2", 200, `{"message":"done"}`},
		{http.MethodGet, "/status", 200, `{"members":[{"number":1,"name":"m1","state":"exited",`},
		{http.MethodGet, "/kill/2", 405, "POST"},
		{http.MethodPost, "/kill/9", 409, "1 to 3"},
		{http.MethodPost, "/kil/2", 404, "did you mean kill"},
		{http.MethodPost, "/kill/2?by=1s", 400, `no parameter`},
		{http.MethodPost, "/hold", 501, "--virtual"},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil))
		if w.Code != c.code || !strings.Contains(w.Body.String(), c.body) {
			t.Errorf("%s %s: %d %s", c.method, c.path, w.Code, w.Body)
		}
	}
}

// TestUsageIsValid checks that each verb can be typed as its Usage says, and requested as its Path says.
func TestUsageIsValid(t *testing.T) {
	sample := strings.NewReplacer("MEMBER", "1", "TO", "2", "BY", "1s", "SPEED", "2", "MESSAGE", "17", "RATE", "3", "KEY", "k", "nospace|corrupt", "nospace",
		strings.Join(Keeps, "|"), KeepRenewed, strings.Join(Faults, "|"), Late, "COUNT", "2", "SHARE", "0.5",
		strings.Join(kindsOfRequests, "|"), "reads", "REVISION", "7", "BUMP", "100", "FLAGS", "--a")
	for i := range Table {
		v := &Table[i]
		if v.Name == "advance" || v.Name == "crash" || v.Name == "isolate" || v.Name == "disconnect" {
			continue // it takes one of two arguments, not both
		}
		path, _ := url.Parse(sample.Replace(v.Path()))
		asked, err := ParseRequest(path.Path, path.Query())
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
		line := sample.Replace(strings.NewReplacer("[", "", "]", "").Replace(v.Usage()))
		if typed, err := ParseLine(line); err != nil || typed != asked {
			t.Errorf("%q is %+v, %v; and %s is %+v", line, typed, err, path, asked)
		}
	}
}
