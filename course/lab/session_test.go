package lab

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// fake is a cluster with one key. "put" writes the key, and unknown commands fail.
type fake struct {
	mu   sync.Mutex
	puts int
	ran  []string
	// busy is the number of commands that are running. overlapped is set if two commands ever ran at the same time.
	busy       atomic.Int32
	overlapped atomic.Bool
}

func (f *fake) Run(_ context.Context, line string) (string, error) {
	defer f.busy.Add(-1)
	if f.busy.Add(1) > 1 {
		f.overlapped.Store(true)
	}
	time.Sleep(time.Microsecond) // gives other goroutines a chance to run
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ran = append(f.ran, line)
	switch {
	case strings.HasPrefix(line, "upkeepctl put"):
		f.puts++
		return "OK\n", nil
	case strings.HasPrefix(line, "upkeepctl get"):
		return fmt.Sprintf("\"Key\" : \"k\"\n\"Version\" : %d\n", f.puts), nil
	}
	return "no", errors.New("exit status 1")
}

func (f *fake) Variable(name string) string {
	if name == "url1" {
		return "http://one"
	}
	return ""
}

const twoPuts = `# Two puts
## Read
Hello.
## Predict
What?
- 1
- 2
## Do
$ upkeepctl put k --endpoints=$url1
note once = Version of upkeepctl get k
! etcdctl fail
$ upkeepctl put k $once
## See
only: upkeep
$ upkeepctl get k
## Answer
What is it?
answer: Version of upkeepctl get k
if 1: Not any more.
else: Look.
why: Two puts.
## Answer
Which?
- the first
  right if once > 1
  else: The second put came later.
- the second
  right if once = 1
why: So.
`

func begin(t *testing.T, text string) (*Session, *fake) {
	t.Helper()
	l, err := Parse("x.md", text)
	if err != nil {
		t.Fatal(err)
	}
	f := &fake{}
	return NewSession(l, 7, f, false), f
}

func TestSession(t *testing.T) {
	s, f := begin(t, twoPuts)
	ctx := t.Context()
	run := func() {
		t.Helper()
		if err := s.Run(ctx); err != nil {
			t.Fatal(err)
		}
	}
	at := func(step int) State {
		t.Helper()
		state := s.State()
		if state.Step != step {
			t.Fatalf("at step %d, want %d", state.Step, step)
		}
		return state
	}
	answer := func(text string, want bool, says string) {
		t.Helper()
		step := s.State().Step
		right, err := s.Answer(ctx, text)
		if result := s.State().Steps[step].Result; err != nil || right != want || result != says {
			t.Errorf("%q: %v, %q, %v; want %v, %q", text, right, result, err, want, says)
		}
	}
	if err := s.Back(ctx); !errors.Is(err, ErrFirst) {
		t.Error(err)
	}
	if _, err := s.Answer(ctx, "x"); !errors.Is(err, ErrNoAnswer) {
		t.Error(err)
	}
	run()
	if err := s.Run(ctx); !errors.Is(err, ErrQuestion) {
		t.Error(err)
	}
	if _, err := s.Answer(ctx, "3"); !errors.Is(err, ErrChoice) {
		t.Error(err)
	}
	answer("a", true, "You predict: 1")
	if next := s.Next(); next != "upkeepctl put k --endpoints=http://one" {
		t.Errorf("next is %q", next)
	}
	run()
	run()
	if state := at(2); state.Steps[2].Ran != 2 || state.Steps[2].Result != "$ upkeepctl put k --endpoints=http://one\nOK\n$ etcdctl fail\nno\n" {
		t.Errorf("%+v", state.Steps[2])
	}
	run()
	at(3)
	run()
	if err := s.Back(ctx); err != nil {
		t.Fatal(err)
	}
	at(3)
	before := len(f.ran)
	run() // continues with the next step
	if at(4); len(f.ran) != before {
		t.Errorf("ran again: %q", f.ran[before:])
	}
	answer("1", false, "No. Not any more.")
	answer("17", false, "No. Look.")
	answer(" 2.0 ", true, "Right:  2.0 . You predicted 1.\n\nTwo puts.")
	answer("the FIRST", false, "No. The second put came later.")
	answer("b", true, "Right: the second.\n\nSo.")
	if !at(6).Finished {
		t.Error("not finished")
	}
	if err := s.Run(ctx); !errors.Is(err, ErrFinished) {
		t.Error(err)
	}
}

// TestUnexpected checks that a command that does not behave as the lab says can be run again or skipped.
func TestUnexpected(t *testing.T) {
	s, f := begin(t, strings.Replace(twoPuts, "! etcdctl", "$ etcdctl", 1))
	ctx := t.Context()
	for range 2 {
		if err := s.Skip(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Run(ctx); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		unexpected := new(UnexpectedError)
		if err := s.Run(ctx); !errors.As(err, &unexpected) || unexpected.Command != "etcdctl fail" {
			t.Fatal(err)
		}
	}
	if err := s.Skip(ctx); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(f.ran, ";"); s.State().Step != 3 || strings.Count(got, "etcdctl fail") != 3 {
		t.Errorf("at step %d, ran %s", s.State().Step, got)
	}
}

func TestSkippedQuestion(t *testing.T) {
	s, _ := begin(t, twoPuts)
	for !s.State().Finished {
		if err := s.Skip(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.State().Steps[5].Result; s.State().Skipped != 2 || got != "The answer is: the second\n\nSo." {
		t.Errorf("%+v, %q", s.Score(), got)
	}
}

const predicted = `# Predicted
## Predict
Which version?
- 1
  right if Version of upkeepctl get k = 1
- 2
  right if Version of upkeepctl get k = 2
## Do
$ upkeepctl put k
## See
$ upkeepctl put k
## Answer
x
answer: 1
else: x
why: x
`

// TestPrediction checks that a prediction is compared with the cluster only after all commands up to the next question
// have run.
func TestPrediction(t *testing.T) {
	for choice, want := range map[string]string{
		"1": "You predicted: 1. The result is: 2.", "2": "You predicted: 2. That is right.",
	} {
		s, _ := begin(t, predicted)
		if _, err := s.Answer(t.Context(), choice); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := s.Run(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if steps := s.State().Steps; steps[1].Verdict != "" || steps[2].Verdict != want {
			t.Errorf("%q, then %q; want %q", steps[1].Verdict, steps[2].Verdict, want)
		}
	}
}

const mission = `# Mission
## Before
$ upkeepctl put k
## Rescue
Help!
$ upkeepctl put k
note now = Version of upkeepctl get k
$ upkeepctl put k $now
well if Version of upkeepctl get k > 1
why: It was sick.
`

// TestMission checks that a mission ends once the cluster is healthy, and that a learner can skip the repair.
func TestMission(t *testing.T) {
	s, f := begin(t, mission)
	if err := s.Run(t.Context()); !errors.Is(err, ErrSick) || !s.State().Mission || len(s.State().Steps[0].Commands) > 0 {
		t.Errorf("%v, %+v", err, s.State())
	}
	go func() {
		for range 2 {
			_, _ = f.Run(t.Context(), "upkeepctl put k")
		}
	}()
	s.Watch(t.Context())
	want := "The cluster is well again.\n\nIt was sick.\n\nA quick way to repair it:\n\n`upkeepctl put k`\n\n" +
		"`$now` is the Version of `upkeepctl get k`\n\n`upkeepctl put k $now`"
	if got := s.State().Steps[0].Result; got != want || s.Score().Skipped != 0 {
		t.Errorf("%s\nwant %s", got, want)
	}
	s, _ = begin(t, mission)
	const ran = "exit status 1" // the answer of the fake cluster
	for line, want := range map[string]string{
		"upkeepctl put k": "", "member rm": "unknown", "rm k": "unknown", "member heal": "not possible",
		"kill 1": ran, "member kill 1": ran, "compact": ran, "disarm": ran, "advance 1s": ran,
		"defrag 2": ran, "defrag leader": ran, "defrag --cluster": ran, "snapshot save f": ran,
		"defrag": "one member", "member defrag": "one member", "compact; defrag": "one member",
		"get k | cut -c1": ran, "cut 1": "not possible",
		"snapshot": "type snapshot save", "restore f": "type snapshot restore", "skip": "type member solve",
	} {
		if _, err := s.Command(t.Context(), line); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
	if err := s.Skip(t.Context()); err != nil || !s.State().Finished || s.Score().Skipped != 1 {
		t.Errorf("%v, %+v", err, s.State())
	}
}

// TestSolveExplainsItsFailure runs a solution that reaches no goal.
func TestSolveExplainsItsFailure(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, f := begin(t, "# M\n## Rescue\nHelp!\n$ start 1\n$ upkeepctl put k\nwell if works: status\nwhy: So.\n")
		response := httptest.NewRecorder()
		Handler(s).ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/lab/skip", nil))
		text := response.Body.String()
		if response.Code != http.StatusConflict || !strings.Contains(text, "`start 1` has failed: no") || f.puts != 1 {
			t.Errorf("after %d puts, the response is %d: %s", f.puts, response.Code, text)
		}
	})
}

// TestOnEtcd checks that steps that need Upkeep are omitted if the members run etcd.
func TestOnEtcd(t *testing.T) {
	l, err := Parse("x.md", twoPuts)
	if err != nil {
		t.Fatal(err)
	}
	if n := len(NewSession(l, 0, &fake{}, true).State().Steps); n != 5 {
		t.Errorf("%d steps, want 5", n)
	}
}

func TestHandler(t *testing.T) {
	s, _ := begin(t, twoPuts)
	h := Handler(s)
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "/lab", "", 200, `{"number":7,"title":"Two puts","step":0,"steps":[{"kind":"read","text":"Hello.","done":false},{"kind":"predict"`},
		{"POST", "/lab/answer", `{"answer":"1"}`, 409, "this step has no question"},
		{"POST", "/lab/answer", `{"answer":""}`, 200, `"step":1,`},
		{"POST", "/lab/run", "{}", 409, "this step needs an answer"},
		{"POST", "/lab/answer", `1`, 400, ""},
		{"POST", "/lab/answer", `{"answer":"9"}`, 409, `"9" is not one of the choices`},
		{"POST", "/lab/answer", `{"answer":"2"}`, 200, `"step":2,`},
		{"POST", "/lab/back", "{}", 200, `"step":1,`},
		{"POST", "/lab/answer", `{"answer":""}`, 200, `"step":2,`},
		{"POST", "/lab/back", "{}", 200, `"step":1,`},
		{"POST", "/lab/skip", "{}", 200, `"step":2,`},
		{"POST", "/lab/run", "{}", 200, `"commands":["upkeepctl put k --endpoints=http://one","etcdctl fail","upkeepctl put k 1"],"ran":3,`},
		{"POST", "/lab/command", `{"line":"upkeepctl put k"}`, 200, `{"output":"OK\n"}`},
		{"POST", "/lab/command", `{"line":"awk k"}`, 200, "unknown command"},
		{"POST", "/lab/command", `{"line":"member help"}`, 200, "deletes the data"},
		{"POST", "/lab/command", `1`, 400, ""},
		{"GET", "/lab/run", "", 405, ""},
		{"GET", "/lab/nothing", "", 404, ""},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(c.method, c.path, strings.NewReader(c.body)))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s %s %s: %d %s\nwant %d %s", c.method, c.path, c.body, w.Code, w.Body, c.status, c.want)
		}
		if w.Code == http.StatusOK && w.Header().Get("Content-Type") != "application/json" {
			t.Errorf("%s is %s", c.path, w.Header().Get("Content-Type"))
		}
	}
}

// TestTwoViews checks that each command runs once even if two views act at the same time.
func TestTwoViews(t *testing.T) {
	s, f := begin(t, "# T\n## Do\n"+strings.Repeat("$ upkeepctl put k\n", 20)+"## Answer\nx\nanswer: 1\nelse: x\nwhy: x\n")
	var views sync.WaitGroup
	for range 2 {
		views.Go(func() {
			for s.State().Step == 0 {
				if err := s.Run(t.Context()); err != nil && !errors.Is(err, ErrQuestion) {
					t.Error(err)
				}
			}
		})
	}
	views.Wait()
	if f.puts != 20 || f.overlapped.Load() {
		t.Errorf("%d puts, want 20; overlapping: %v", f.puts, f.overlapped.Load())
	}
}
