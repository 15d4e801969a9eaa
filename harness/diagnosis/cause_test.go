package diagnosis

import (
	"slices"
	"strings"
	"testing"
)

var prefix = Keys{[]byte("svc/"), []byte("svc0")}

func watch(id, from, current int64) Fact {
	return Fact{Kind: Watch, Watcher: id, Current: current, Request: Request{Keys: prefix, Revision: from}}
}

func end(id int64, reason string) Fact {
	return Fact{Kind: WatchEnd, Watcher: id, Error: reason, Request: Request{Keys: prefix}}
}

func change(kind Kind, revision, lease int64) Fact {
	return Fact{Kind: kind, Request: Request{Keys: Keys{Key: []byte("svc/1")}, Revision: revision, Lease: lease}}
}

func call(op, key, failure string) Fact {
	r := Request{Op: op, Keys: Keys{Key: []byte(key)}, Write: op != "get", Grows: op == "put"}
	return Fact{Kind: Call, Request: r, Member: "m1", Error: failure, Applied: failure == ""}
}

func (f Fact) but(change func(*Fact)) Fact { change(&f); return f }

func by(client string, f Fact) Fact { return f.but(func(f *Fact) { f.Client = client }) }

func TestRules(t *testing.T) {
	members := []string{"m1", "m2"}
	list := Fact{Kind: Call, Request: Request{Op: "get", Keys: prefix}}
	listOfA, watchOfA := by("a", list).but(func(f *Fact) { f.OwnEndpoints = true }), by("a", watch(1, 0, 7))
	away := Test{watch(1, 0, 6), end(1, ByConnection), change(Deleted, 7, 0)}
	retry := Test{watch(2, 7, 9), end(2, ByCompaction)}
	refusal := retry[1].but(func(f *Fact) { f.Revision = 7 })
	gap := slices.Concat(away, retry)
	expiry := Test{change(Expired, 0, 5), change(Refused, 0, 5)}
	registered, put := change(Written, 2, 5), call("put", "k", "")
	read, timeout := call("get", "a", ""), call("put", "k", "request timed out")
	blocked := timeout.but(func(f *Fact) { f.Fault, f.OwnEndpoints = "blocked", true })
	atSecond := func(f *Fact) { f.Member = "m2" }
	full, compact, disarm := Fact{Kind: Filled, Members: members}, call("compact", "", ""), call("disarm", "", "")
	first, begins := call("defragment", "", ""), Fact{Kind: Defragging, Member: "m1"}
	second, refused := first.but(atSecond), call("put", "k", "database space exceeded")
	history := Test{change(Written, 2, 0), change(Written, 3, 0), change(Written, 4, 0)}
	compactAt := func(revision int64) Fact { return compact.but(func(f *Fact) { f.Revision = revision }) }
	grant := call("grant", "", "").but(func(f *Fact) { f.Grows = true })
	removal := Fact{Kind: Removed, Members: members[:1]}
	lock := registered.but(func(f *Fact) { f.Key, f.Conditional = []byte("lock"), true })

	for name, c := range map[string]struct {
		before, after Test
		want          Rule
		text          string
	}{
		"resumes":          {away, Test{watch(2, 7, 7)}, Unexplained, ""},
		"resumes from now": {away, Test{watch(2, 0, 7)}, SkippedGap, "lost its connection, and started again at revision 8"},
		"skips the gap": {gap, Test{watch(3, 9, 9)}, SkippedGap, "the watcher of prefix svc/ was canceled by a compaction, " +
			"and started again at revision 9 without a new list, so it never learned that svc/1 was deleted"},
		"ends":              {gap, nil, EndedWatch, "not started again, so it never learned that svc/1 was deleted"},
		"ends at the limit": {gap, Test{{Kind: Overflowed}}, Unexplained, ""},
		"lists again":       {gap, Test{list, watch(3, 10, 9)}, Relisted, "must drop the keys"},
		"lists too late":    {gap, Test{change(Written, 10, 0), list, watch(3, 0, 10)}, SkippedGap, "was written again"},
		"backs off":         {away, slices.Repeat(Test{retry[0], refusal}, 3), EndedWatch, "keeps asking for revision 7"},
		"loops":             {gap, slices.Repeat(retry, 50), WatchLoop, "keeps asking for revision 7"},
		"many watchers":     {slices.Repeat(away[:1], 50), slices.Repeat(retry, 50), EndedWatch, ""},
		"is closed":         {away[:1], Test{end(1, "")}, Unexplained, ""},
		"starts late":       {nil, Test{list, change(Written, 7, 0), watch(1, 0, 7)}, LateWatch, "svc/1 was written"},
		"follows its put":   {Test{listOfA}, Test{by("a", change(Written, 7, 0)), watchOfA}, Unexplained, ""},
		"follows b's put":   {Test{listOfA}, Test{by("b", change(Written, 7, 0)), watchOfA}, LateWatch, ""},
		"misses a restore":  {away[:2], Test{{Kind: Restored}, watch(2, 207, 6)}, FutureWatch, "back to revision 6"},
		"replays":           {Test{change(Written, 6, 0), away[0], away[1]}, Test{watch(2, 6, 6)}, Replayed, ""},
		"member lags":       {away[:2], Test{watch(2, 7, 3)}, Unexplained, ""},

		"loses its lease":    {Test{registered}, expiry, LostLease, "the lease of svc/1 expired"},
		"replaces its lease": {Test{registered}, append(expiry, change(Written, 4, 6)), Unexplained, ""},
		"deregisters":        {Test{registered, call("delete", "svc/1", "")}, expiry, Unexplained, ""},
		"lets a key expire":  {Test{registered}, expiry[:1], Unexplained, ""},
		"loses its lock":     {Test{lock}, expiry, Unexplained, ""},
		"was the holder":     {Test{lock, registered}, expiry, Unexplained, ""},

		"gives up":      {nil, Test{timeout}, GaveUp, "the put of k failed"},
		"retries":       {nil, Test{timeout, put}, Unexplained, ""},
		"writes twice":  {nil, Test{timeout.but(func(f *Fact) { f.Applied = true }), put}, RepeatedWrite, "sent it again"},
		"grants twice":  {nil, Test{grant.but(func(f *Fact) { f.Error = timeout.Error }), grant}, Unexplained, ""},
		"stays":         {nil, Test{blocked, blocked, blocked}, OneMember, "at m1"},
		"moves on":      {nil, Test{blocked, blocked, blocked, timeout.but(atSecond)}, GaveUp, ""},
		"ends early":    {nil, Test{call("get", "k", "has been compacted")}, LostRevision, "did not start over"},
		"only cleans":   {nil, Test{call("delete", "a", ""), refused}, GaveUp, ""},
		"stops halfway": {nil, Test{read, call("delete", "a", ""), refused, read}, HalfDone, ""},

		"recovers":         {nil, Test{full, compact, first, disarm, second}, Unexplained, ""},
		"only disarms":     {nil, Test{full, disarm}, StillFull, "of m1, m2,"},
		"never disarms":    {nil, Test{full, compact, first, second}, StillFull, "not disarmed"},
		"frees nothing":    {history, Test{full, compactAt(2), first, second, disarm}, EarlyDisarm, "freed nothing"},
		"keeps some":       {history, Test{full, compactAt(3), first, second, disarm}, Unexplained, ""},
		"disarms early":    {nil, Test{full, compact, first, disarm}, EarlyDisarm, "defragmentation of m2,"},
		"compacts late":    {nil, Test{full, first, second, compact, disarm}, EarlyDisarm, "of m1, m2,"},
		"leaves one out":   {nil, Test{first}, LeftOut, "left out m2"},
		"does all at once": {nil, Test{begins, begins.but(atSecond), first, second}, AllAtOnce, "m1 and m2"},
		"takes turns":      {nil, Test{begins, first, begins.but(atSecond), second}, Unexplained, ""},
		"leaves it blocked": {nil, Test{first, {Kind: Defragging, Member: "m2", Members: members[:1]}, second},
			AllAtOnce, "m1 and m2"},
		"skips the removed":  {Test{removal}, Test{first}, Unexplained, ""},
		"skips the restored": {Test{removal, {Kind: Restored}}, Test{first}, LeftOut, "left out m2"},
	} {
		causes := slices.Concat(Test{{Kind: Began, Members: members}}, c.before, c.after).Causes()
		if best := append(causes, Cause{})[0]; best.Rule != c.want || !strings.Contains(best.Text, c.text) {
			t.Errorf("%s: %+v; want rule %d with %q", name, causes, c.want, c.text)
		}
	}
}

func TestWhyStillRefused(t *testing.T) {
	compact, defragment, disarm := call("compact", "", ""), call("defragment", "", ""), call("disarm", "", "")
	written, refused := change(Written, 2, 0), call("put", "k", "database space exceeded")
	for name, c := range map[string]struct {
		job  Test
		want string
	}{
		"no job":             {Test{refused}, ""},
		"no defragmentation": {Test{compact, disarm, refused}, "defragmentation of m1,"},
		"one write fits":     {Test{compact, disarm, written, refused}, "defragmentation of m1,"},
		"wrong order":        {Test{defragment, compact, disarm, refused}, "defragmentation of m1,"},
		"no disarm":          {Test{compact, defragment, refused}, "not disarmed"},
		"full again":         {Test{compact, defragment, disarm, written, refused}, ""},
		"larger quota":       {Test{disarm, call("put", "k", "")}, ""},
	} {
		got := slices.Concat(Test{{Kind: Began, Members: []string{"m1"}}, written, refused}, c.job).whyStillRefused()
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestLogIsLimited(t *testing.T) {
	passed := 0
	l := NewLog(func(Fact) { passed++ })
	l.Add(Fact{Kind: Began})
	for range 2 * keptFacts {
		l.Add(Fact{Kind: Call})
	}
	if passed != keptFacts+1 || !l.Test().Has(Overflowed) {
		t.Errorf("%d facts were passed on", passed)
	}
	l.Add(Fact{Kind: Began})
	if l.Add(Fact{Kind: Watch}); len(l.Test()) != 3 {
		t.Errorf("the next test has %d facts", len(l.Test()))
	}
}
