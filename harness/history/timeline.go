package history

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize/english"
)

// Timeline lists what has happened since the last reset, for the reader of a failed test. Only goroutines of the bubble
// may use it.
type Timeline struct {
	RealTime bool // the members are processes
	// News also gets the events of the members. It may be nil.
	News *News

	mu      sync.Mutex
	begin   time.Time
	moments []*moment
	omitted int
	// proposed has the writes that may still be applied, by the IDs of their commands; see writes.go.
	proposed map[uint64]*moment
}

// moment is one line of the timeline.
type moment struct {
	at        time.Time
	who, what string
	// members lists the members that have reported this moment.
	members []string
	// routine is set for the requests of clients, and for the reports of members. If the timeline is full, they are
	// omitted first.
	routine bool
	// open is set while a request or a command waits for its answer.
	open   bool
	answer string
	took   time.Duration
	times  int // how often the same request has got the same answer in a row
	// wrote is set for a prompt and successful write. folded counts the writes before it that have lost their lines.
	wrote  bool
	folded int
	// member has received the request, and has proposed it as the command with this ID, unless the ID is 0.
	member  string
	command uint64
	// failedOn lists the members on which the request and its repetitions have failed.
	failedOn []string
	// inDoubt is set if the answer does not say whether the write was applied. applied is zero until it was.
	inDoubt bool
	applied time.Time
}

const startFormat = "2006-01-02T15:04:05.000Z"

// keptMoments is the maximum number of lines in the timeline.
const keptMoments = 300

// Of a client's writes in a row, the timeline shows the first shownWrites and the last. It also shows each one that has
// taken slowWrite or longer.
const shownWrites, slowWrite = 10, time.Second

// Authors of moments, besides members and clients.
const (
	ByTest    = "test"
	ByCluster = "cluster"
)

// Clear begins a new timeline.
func (t *Timeline) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begin, t.moments, t.omitted, t.proposed = time.Now(), nil, 0, nil
}

// Note adds an event.
func (t *Timeline) Note(who, format string, args ...any) {
	t.add(&moment{who: who, what: fmt.Sprintf(format, args...)})
}

// report adds an event that all members report. If others have just done so, the event remains one line.
func (t *Timeline) report(member, what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range slices.Backward(t.moments) {
		if m.what != what || m.members == nil {
			continue
		}
		if slices.Contains(m.members, member) || time.Since(m.at) > time.Second {
			break
		}
		m.members = append(m.members, member)
		slices.Sort(m.members)
		m.who = strings.Join(m.members, ",")
		return
	}
	t.addLocked(&moment{who: member, what: what, members: []string{member}, routine: true})
}

// Ask adds a request or a command, and returns the function that adds its answer.
func (t *Timeline) Ask(who, what string) (answered func(answer string)) {
	done := t.RequestTo("", who, what)
	return func(answer string) { done(Answer{Text: answer}) }
}

// Answer is the outcome of a request.
type Answer struct {
	Text string
	// Wrote is set if the request has written keys without a fault.
	Wrote bool
	// FailedOn is the member to name in the line of a failed request, or "".
	FailedOn string
	// InDoubt is set for an error such as a timeout, after which a write may still be applied.
	InDoubt bool
}

// RequestTo is like Ask, for a request to a member.
func (t *Timeline) RequestTo(member, who, what string) (answered func(Answer)) {
	m := &moment{who: who, what: what, routine: who != ByTest, open: true, member: member}
	t.add(m)
	return func(answer Answer) {
		t.mu.Lock()
		defer t.mu.Unlock()
		m.open, m.answer, m.took = false, answer.Text, time.Since(m.at)
		if m.inDoubt = answer.InDoubt && m.command != 0; !m.inDoubt {
			delete(t.proposed, m.command)
		}
		line := m
		if n := len(t.moments); n > 1 && t.moments[n-1] == m && m.repeats(t.moments[n-2]) {
			line = t.moments[n-2]
			line.times++
			t.moments = t.moments[:n-1]
		}
		if answer.FailedOn != "" && !slices.Contains(line.failedOn, answer.FailedOn) {
			line.failedOn = append(line.failedOn, answer.FailedOn)
			slices.Sort(line.failedOn)
		}
		if m.wrote = answer.Wrote && m.took < slowWrite; m.wrote {
			t.foldLocked()
		}
	}
}

// repeats reports whether a request can share the line of the one before it.
func (m *moment) repeats(before *moment) bool {
	return m.routine && !before.open && !m.inDoubt && !before.inDoubt &&
		before.who == m.who && before.what == m.what && before.answer == m.answer
}

// foldLocked shortens each long run of writes by one client. Open requests do not end a run, because a client may write
// concurrently.
func (t *Timeline) foldLocked() {
	run, last := 0, 0 // the length of the current run, and the index of its last write
	for i, m := range t.moments {
		switch {
		case m.open:
			continue
		case !m.wrote:
			run = 0
		case run == 0 || m.who != t.moments[last].who:
			run = 1
		case run <= shownWrites:
			run++
		default:
			m.folded += t.moments[last].folded + t.moments[last].times
			t.moments[last] = nil
		}
		last = i
	}
	t.moments = slices.DeleteFunc(t.moments, func(m *moment) bool { return m == nil })
}

func (t *Timeline) add(m *moment) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLocked(m)
}

func (t *Timeline) addLocked(m *moment) {
	m.at, m.times = time.Now(), 1
	if len(t.moments) == keptMoments {
		oldest := max(0, slices.IndexFunc(t.moments[:keptMoments/2], func(m *moment) bool { return m.routine }))
		delete(t.proposed, t.moments[oldest].command)
		t.moments = slices.Delete(t.moments, oldest, oldest+1)
		t.omitted++
	}
	t.moments = append(t.moments, m)
}

// elapsed returns the virtual time since the timeline began.
func (t *Timeline) elapsed() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.begin)
}

// Text returns the timeline, with one line for each moment.
func (t *Timeline) Text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var b strings.Builder
	clock := "virtual"
	if t.RealTime {
		clock = "real"
	}
	// The start relates the lines to the times of revisions, and to those in the logs of the members.
	fmt.Fprintf(&b, "Timeline of the cluster, in %s time from %s:", clock, t.begin.UTC().Format(startFormat))
	if t.omitted > 0 {
		fmt.Fprintf(&b, "\n(%d of the older lines are omitted)", t.omitted)
	}
	width := 0
	for _, m := range t.moments {
		width = max(width, utf8.RuneCountInString(m.who))
	}
	for _, m := range t.moments {
		if m.folded > 0 {
			fmt.Fprintf(&b, "\n%10s  %-*s  (%s)", "", width, m.who, english.Plural(m.folded, "more write", ""))
		}
		fmt.Fprintf(&b, "\n%10s  %-*s  %s", seconds(m.at.Sub(t.begin)), width, m.who, m.what)
		if len(m.failedOn) > 0 {
			b.WriteString(" on " + strings.Join(m.failedOn, ","))
		}
		if m.open {
			b.WriteString(" -> no answer yet")
			if m.member != "" {
				b.WriteString(" from " + m.member)
			}
		} else if m.answer != "" {
			b.WriteString(" -> " + m.answer)
			if m.routine && m.took >= time.Millisecond {
				b.WriteString(", after " + seconds(m.took))
			}
		}
		if m.inDoubt && !m.applied.IsZero() {
			fmt.Fprintf(&b, " [it was applied, at %s]", seconds(m.applied.Sub(t.begin)))
		}
		if m.times > 1 {
			fmt.Fprintf(&b, " (%d times)", m.times)
		}
	}
	return b.String()
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.3fs", d.Seconds()) }
