package explore

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
)

// traffic returns a test with requests such as "put:a". "watch:a" starts a watcher.
func traffic(requests ...string) diagnosis.Test {
	t := diagnosis.Test{{Kind: diagnosis.Began, LikeEtcd: true}}
	for i, request := range requests {
		op, key, _ := strings.Cut(request, ":")
		f := diagnosis.Fact{Kind: diagnosis.Call, Number: i + 1, Applied: true}
		f.Op, f.Write, f.Grows = op, op != "get", op == "put"
		if op == "watch" {
			f = diagnosis.Fact{Kind: diagnosis.Watch, Watcher: int64(i)}
		}
		f.Key = []byte(key)
		t = append(t, f)
	}
	return t
}

// passing returns a run in which a fault has struck, and which ends a minute after its facts.
func passing(t diagnosis.Test, more ...diagnosis.Fact) Outcome {
	end := diagnosis.Test{{Kind: diagnosis.Struck}, {Kind: diagnosis.Ended, At: time.Time{}.Add(time.Minute)}}
	return Outcome{Tests: []diagnosis.Test{slices.Concat(t, more, end)}}
}

func (o Outcome) failing(output string) Outcome {
	o.Failure, o.Output = "exit status 1", output
	return o
}

func scheduled(run func(faults.Schedule) Outcome) func(context.Context, Attempt) (Outcome, error) {
	return func(_ context.Context, a Attempt) (Outcome, error) { return run(a.Schedule), nil }
}

// retried returns a call that fails and is repeated, unless the schedule is empty.
func retried(s faults.Schedule) diagnosis.Test {
	t := traffic("get:z", "get:z")[1:]
	t[0].Error = "no leader"
	return t[:2*min(len(s), 1)]
}

// explore explores a test that fails if the text of the schedule contains all causes.
func explore(seed uint64, t diagnosis.Test, causes ...string) (r Result, schedules []string, err error) {
	kinds := faults.Schedulable[:5]
	r, err = Search{Runs: 1000, Seed: seed, Faults: kinds, Run: scheduled(func(s faults.Schedule) Outcome {
		schedules = append(schedules, s.String())
		if slices.ContainsFunc(causes, func(cause string) bool { return !strings.Contains(s.String(), cause) }) {
			return passing(t, retried(s)...)
		}
		return passing(t).failing(s.String())
	}), Strict: true}.Do(context.Background())
	return r, schedules, err
}

func TestSmallestSchedule(t *testing.T) {
	for _, causes := range [][]string{{"put:c:lost-answer"}, {"put:a:late", "put:d:unavailable"}} {
		for seed := range uint64(20) {
			r, _, err := explore(seed, traffic("put:a", "get:b", "put:c", "put:d"), causes...)
			if err != nil || len(r.Findings) != 1 {
				t.Fatalf("seed %d: %+v, %v", seed, r.Findings, err)
			}
			f := r.Findings[0]
			got := slices.Sorted(strings.SplitSeq(f.Schedule.String(), ","))
			if !slices.Equal(got, causes) || f.Excerpt[0] != f.Schedule.String() {
				t.Errorf("seed %d: %+v; want %s", seed, f, causes)
			}
		}
	}
}

func TestSeedRepeatsTheSearch(t *testing.T) {
	test := traffic("put:a", "get:b")
	r, first, err := explore(1, test, "get:b:lost-answer") // a read never loses its answer
	if err != nil || r.Findings != nil || len(r.Trials) != 4+3+4*3 {
		t.Errorf("%+v, %v", r, err)
	}
	_, again, _ := explore(1, test, "get:b:lost-answer")
	_, other, _ := explore(2, test, "get:b:lost-answer")
	if !slices.Equal(first, again) || slices.Equal(first, other) {
		t.Errorf("seed 1: %s\nseed 1: %s\nseed 2: %s", first, again, other)
	}
}

func TestUnsuitableCommands(t *testing.T) {
	if _, _, err := explore(1, traffic("put:a")); err == nil || !strings.Contains(err.Error(), "fails without any fault") {
		t.Error(err)
	}
	_, err := Search{Run: scheduled(func(faults.Schedule) Outcome { return Outcome{} })}.Do(t.Context())
	if err == nil || !strings.Contains(err.Error(), "has sent no request") {
		t.Error(err)
	}
}

// TestWorstMoments checks that a long test soon gets each kind of maintenance where it matters.
func TestWorstMoments(t *testing.T) {
	var tried []string
	_, err := Search{Runs: 12, Faults: faults.Schedulable, Run: scheduled(func(s faults.Schedule) Outcome {
		tried = append(tried, s.String())
		requests, random := slices.Repeat([]string{"delete:a"}, 200), fmt.Sprint("lock/", len(tried))
		requests[30], requests[71], requests[72], requests[90] = "delete:lock/x", "watch:"+random, "delete:"+random, "put:b"
		return passing(traffic(requests...), retried(s)...)
	})}.Do(t.Context())
	if err != nil || tried[2] != "delete:lock/*#2:gap" {
		t.Fatalf("%q: %v", tried, err)
	}
	for _, want := range []string{"delete:lock/*#2:restore", "put:b:nospace", "put:b:nospace-stored"} {
		if !slices.Contains(tried, want) {
			t.Errorf("no %s in %q", want, tried)
		}
	}
}

func TestRenewedLeasesAreExpiredFirst(t *testing.T) {
	var facts []diagnosis.Fact
	for lease := range int64(2) {
		put := traffic("put:a")[1]
		put.Lease = lease + 1
		written := diagnosis.Fact{Kind: diagnosis.Written, Request: put.Request}
		facts = append(facts, written, put, traffic("get:a")[1])
	}
	expiry := diagnosis.Fact{Kind: diagnosis.Expired, Request: diagnosis.Request{Lease: 1}}
	run := passing(traffic(), slices.Insert(facts, 2, expiry)...)
	expired := kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.fault == faults.Expired })]
	var moments, classes []string
	for _, c := range expired.candidates(newBaseline(run, run), false, rand.New(rand.NewPCG(1, 0))) {
		moments, classes = append(moments, c.At.String()), append(classes, c.class)
	}
	if len(moments) != 4 || moments[0] != "put:a#2" || slices.Contains(classes[2:], classes[0]) {
		t.Errorf("moments %q, with the classes %q", moments, classes)
	}
}

func canceled(key string) diagnosis.Fact {
	f := diagnosis.Fact{Kind: diagnosis.WatchEnd, Error: diagnosis.ByCompaction}
	f.Key = []byte(key)
	return f
}

func TestVerdicts(t *testing.T) {
	test := traffic("watch:a", "put:a")
	put, lost, justCanceled := test[2], test[2], canceled("a")
	lost.Error, justCanceled.At = "etcdserver: request timed out", time.Time{}.Add(time.Minute)
	stale, plain := passing(test, canceled("a")), passing(test, diagnosis.Fact{Kind: diagnosis.Expired})
	plain.Output = "1 connection"
	list, disconnected := traffic("get:a")[1], canceled("a")
	disconnected.Error = diagnosis.ByConnection
	waits, reported := passing(test, lost), stale.failing("a_test.go:1: closed")
	waits.Tests[0][len(waits.Tests[0])-1].At = time.Time{}.Add(2 * time.Minute)
	reported.Cases = []Case{{Reports: []Report{{time.Time{}.Add(time.Millisecond), reported.Output}}}}
	job := passing(traffic("put:a"), diagnosis.Fact{Kind: diagnosis.Filled, Members: []string{"m1"}}, traffic("disarm")[1])
	method := job
	method.Cases = []Case{{}}
	released := diagnosis.Fact{Kind: diagnosis.Deleted, Request: diagnosis.Request{Keys: put.Keys, Revision: 2}}
	locked := diagnosis.Fact{Kind: diagnosis.Written, Request: diagnosis.Request{Revision: 3, Conditional: true}}
	closed := diagnosis.Fact{Kind: diagnosis.WatchEnd}
	grant, moved, undone := traffic("grant")[1], put, lost
	moved.Fault, undone.Fault = faults.LostLeader, faults.Restored
	twice := passing(traffic("watch:a", "put:a", "put:a"))
	cleansUp := passing(test[:2], disconnected, undone, put).failing("still there")
	if got := newBaseline(twice, twice).judge(faults.Schedule{{Fault: "restore"}}, cleansUp); got.Verdict != Excused {
		t.Errorf("the cleanup counts as a retry: %+v", got)
	}
	slow := plain
	slow.Took = 5 * time.Minute
	if got := newBaseline(slow, slow).judge(faults.Schedule{{}}, waits.failing("oops")); got.Verdict != Excused {
		t.Errorf("a slow machine counts as a swallowed error: %+v", got)
	}
	for name, c := range map[string]struct {
		fault   string
		outcome Outcome
		want    Verdict
	}{
		"stops at an error":    {"lost-answer", passing(test, lost).failing("oops"), Excused},
		"next test repeats it": {"lost-answer", passing(test, lost, put).failing("put: request timed out"), Excused},
		"wrong after a retry":  {"lost-answer", passing(test, lost, put).failing("2 connection\ngot 2"), Broken},
		"stale":                {"gap", stale.failing("--- FAIL: TestCompacted\n  0.100s  a  compacted"), Broken},
		"only logs":            {"gap", stale.failing("level=warn compacted\ngot 1, want 2"), Broken},
		"logs and exits":       {"gap", stale.failing("2026/01/01 compacted\nexit status 1"), Excused},
		"reports its watcher":  {"gap", reported, Excused},
		"fails at once":        {"gap", passing(test, justCanceled).failing("oops"), Excused},
		"needs no watcher":     {"gap", stale, Unchecked},
		"watches again":        {"gap", passing(test, canceled("a"), list, test[1]), Survived},
		"ignores a compaction": {"compacted", passing(test, canceled("a"), test[1]), Unchecked},
		"closes its watcher":   {"lost-leader", passing(test, disconnected, test[1], closed).failing("stale"), Excused},
		"keeps its watcher":    {"lost-leader", passing(test, disconnected, test[1]).failing("stale"), Broken},
		"next test watches":    {"lost-leader", passing(test[:1], put, disconnected, test[1]), Unchecked},
		"retries":              {"lost-answer", passing(test[:2], lost, put), Survived},
		"ignores an error":     {"lost-answer", passing(test[:2], lost), Unchecked},
		"swallows an error":    {"lost-answer", waits.failing("nobody leads"), Broken},
		"ends slowly":          {"lost-answer", waits.failing("request timed out"), Excused},
		"prints the status":    {"lost-answer", waits.failing("Service Unavailable"), Excused},
		"names the response":   {"gap", stale.failing("Error: Watcher canceled: "), Excused},
		"ends its context":     {"gap", stale.failing("got 1: context canceled"), Broken},
		"job only disarms":     {"full", job, Broken},
		"job reports":          {"full", job.failing("still full"), Excused},
		"test only disarms":    {"full", method, Unchecked},
		"loses a lock":         {"expired", plain.failing("two holders"), Excused},
		"sleeps for a TTL":     {"lost-leader", passing(test[:2], grant, moved).failing("still there"), Excused},
		"has no lease yet":     {"lost-leader", passing(test[:2], moved, grant).failing("oops"), Broken},
		"takes its lock":       {"gap", passing(test, canceled("a"), released, locked).failing("too slow"), Excused},
		"misses the release":   {"gap", passing(test, canceled("a"), released).failing("too slow"), Broken},
		"waits for an answer":  {"late", plain, Waited},
		"is impatient":         {"late", plain.failing("too slow"), Excused},
		"is spared":            {"expired", passing(test, diagnosis.Fact{Kind: diagnosis.Spared}), Unexercised},
	} {
		if got := newBaseline(plain, plain).judge(faults.Schedule{{Fault: c.fault}}, c.outcome); got.Verdict != c.want {
			t.Errorf("%s: %+v, want %s", name, got, c.want)
		}
	}
}

func TestNoteNamesUnrepeatedRequest(t *testing.T) {
	plain := passing(traffic("put:a"))
	for failedAfter, says := range map[time.Duration]bool{0: true, time.Minute: false} {
		test := traffic("put:a")
		test[1].Error = "no leader"
		test[1].At = time.Time{}.Add(failedAfter)
		got := newBaseline(plain, plain).judge(faults.Schedule{{Fault: "unavailable"}}, passing(test).failing("oops"))
		if got.Verdict != Excused || strings.Contains(got.Reason, "put of a failed, and was never repeated") != says {
			t.Errorf("%+v", got)
		}
	}
}

func TestDelayIsBlamedOnlyForFurtherExpiries(t *testing.T) {
	expiry := diagnosis.Fact{Kind: diagnosis.Expired}
	plain := passing(traffic("put:a"), expiry)
	more := passing(traffic("put:a"), expiry, expiry)
	for want, o := range map[string]Outcome{"the delay": plain, "has expired": more} {
		got := newBaseline(plain, plain).judge(faults.Schedule{{Fault: "late"}}, o.failing("oops"))
		if !strings.HasSuffix(got.Reason, want) {
			t.Errorf("%+v; want %q", got, want)
		}
	}
}

func TestUnsteadyCommands(t *testing.T) {
	for lastFailure, want := range map[int]error{3: nil, 4: ErrUnsteady} {
		runs := 0
		r, err := Search{Runs: 1, Faults: []string{"unavailable"}, Run: scheduled(func(faults.Schedule) Outcome {
			if runs++; runs >= 3 && runs <= lastFailure {
				return passing(traffic("put:a")).failing("")
			}
			return passing(traffic("put:a"))
		})}.Do(t.Context())
		if !errors.Is(err, want) || r.Findings != nil || err == nil && !strings.Contains(r.Report(nil), "\nunsteady") {
			t.Errorf("%+v, %v", r, err)
		}
	}
}

func TestCommandStopsWorking(t *testing.T) {
	runs := 0
	_, err := Search{Runs: 50, Faults: faults.Schedulable, Run: scheduled(func(faults.Schedule) Outcome {
		if runs++; runs > 2 {
			return Outcome{}.failing("no such file")
		}
		return passing(traffic("put:a"))
	})}.Do(t.Context())
	if !errors.Is(err, ErrUnsteady) {
		t.Error(err)
	}
}

// TestReport explores two watchers, each of which two faults break. The test then prints a megabyte.
func TestReport(t *testing.T) {
	test := traffic("watch:a", "watch:b", "put:a", "put:b")
	output := strings.Repeat("error: <\x1b[31m\x00"+strings.Repeat("x", 100_000)+"\n", 10)
	r, err := Search{Runs: 50, Faults: faults.Schedulable, Run: scheduled(func(s faults.Schedule) Outcome {
		if len(s) > 0 && (s[0].Fault == faults.Gap || s[0].Fault == faults.LostLeader) {
			return passing(test, canceled(s[0].At.Key)).failing(output)
		}
		return passing(test, retried(s)...)
	})}.Do(t.Context())
	report := r.Report(Trial.Where)
	if err != nil || len(report) > 2000 || strings.Contains(report, "\x1b") || strings.Contains(report, "late") {
		t.Fatalf("%v\n%s", err, report)
	}
	for _, want := range []string{
		"gap 2/2, lost-leader 2/2: findings 1, 2\n", "exercised  full: no test", "it: put:b:", "repair it: Whenever a",
		"or of a fixture",
	} {
		if !strings.Contains(report, want) {
			t.Errorf("no %q in\n%s", want, report)
		}
	}
	var suite junitSuite
	text, err := r.JUnit(Trial.Where, nil)
	err = errors.Join(err, xml.Unmarshal(text, &suite))
	if err != nil || len(suite.Cases) != len(faults.Schedulable) || suite.Failures != 2 || suite.Skipped != 2 {
		t.Errorf("%v\n%s", err, text)
	}
}
