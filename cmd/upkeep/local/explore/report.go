package explore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
)

// Result is the result of a search.
type Result struct {
	Kinds  []KindResult
	Trials []Trial
	// Findings has the first broken trial for each cause.
	Findings []Trial
	// Advice lists mistakes in the runs without faults.
	Advice   []diagnosis.Cause
	SetAside []Aside
	// AsWhole is set if the search has repeated the whole command, and not single tests.
	AsWhole bool
	// Limit is the time that the search may take, or 0. TimedOut is set if that was not enough.
	Limit    time.Duration
	TimedOut bool
}

// Aside is a test that the search has left out.
type Aside struct{ Test, Reason string }

// shortName returns the ID of a test without its directories.
func shortName(id string) string {
	file, _, _ := strings.Cut(id, "::")
	return strings.TrimPrefix(id[strings.LastIndex(file, "/")+1:], "::")
}

// Where returns the schedule of a trial, and its test.
func (t Trial) Where() string { return t.Schedule.String() + t.in() }

func (t Trial) in() string {
	if t.Test == "" {
		return ""
	}
	return " in " + shortName(t.Test)
}

// KindResult says how often the command has offered a moment for a fault. Lack is the reason if it has not.
type KindResult struct {
	Fault   string
	Moments int
	Lack    string
}

// with returns the trials with a verdict and, unless it is empty, with a fault. Several faults at once count only
// if they break something.
func (r Result) with(v Verdict, fault string) []Trial {
	return slices.DeleteFunc(slices.Clone(r.Trials), func(t Trial) bool {
		has := slices.ContainsFunc(t.Schedule, func(f faults.ScheduledFault) bool { return f.Fault == fault })
		return t.Verdict != v || fault != "" && (!has || len(t.Schedule) > 1 && v != Broken && v != Unsteady)
	})
}

// findingsOf returns the indexes of the findings that a fault has caused.
func (r Result) findingsOf(fault string) (indexes []int) {
	for i, finding := range r.Findings {
		if slices.ContainsFunc(r.with(Broken, fault), finding.sameBug) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// verdict returns the verdict for a kind of fault, and a phrase with the details.
func (r Result) verdict(k KindResult) (Verdict, string) {
	var numbers []string
	for _, i := range r.findingsOf(k.Fault) {
		numbers = append(numbers, fmt.Sprint(i+1))
	}
	unsteady, excused, survived := r.with(Unsteady, k.Fault), r.with(Excused, k.Fault), len(r.with(Survived, k.Fault))
	unchecked := r.with(Unchecked, k.Fault)
	switch {
	case len(numbers) > 0:
		return Broken, english.PluralWord(len(numbers), "finding", "") + " " + strings.Join(numbers, ", ")
	case len(unsteady) > 0:
		return Unsteady, fmt.Sprintf("a failure with %s %s", unsteady[0].Where(), unsteady[0].Reason)
	case len(excused) > 0:
		// A request that was never repeated is the best hint.
		best := slices.IndexFunc(excused, func(t Trial) bool { return strings.Contains(t.Reason, neverRepeated) })
		return Excused, excused[max(best, 0)].Reason
	case len(unchecked) > 0:
		return Unchecked, strings.TrimLeft(unchecked[0].in()+", ", ", ") + unchecked[0].Reason
	case survived > 0:
		return Survived, ""
	case len(r.with(Waited, k.Fault)) > 0:
		return Waited, ""
	case k.Moments > 0 && len(r.with(Unexercised, k.Fault)) == 0:
		return Unexercised, "the search has ended before its turn; see --runs"
	case k.Moments > 0 && k.Fault == faults.Expired:
		return Unexercised, "no client was renewing a lease at the moments that were tried"
	case k.Moments > 0:
		return Unexercised, "its requests have not come again, or the state of the cluster has not allowed it"
	case len(r.SetAside) > 0:
		return Unexercised, strings.Replace(k.Lack, "no test", "no remaining test", 1)
	}
	return Unexercised, k.Lack
}

// counted returns the name of a fault, with the numbers of the moments that were tried and that exist.
func (r Result) counted(k KindResult) string {
	if k.Moments == 0 {
		return k.Fault
	}
	tried := 0
	for _, t := range r.Trials {
		if len(t.Schedule) == 1 && t.Schedule[0].Fault == k.Fault {
			tried++
		}
	}
	return fmt.Sprintf("%s %d/%d", k.Fault, tried, k.Moments)
}

// Report returns the report for a user. repeat returns the command line for a trial.
func (r Result) Report(repeat func(Trial) string) string {
	var b strings.Builder
	b.WriteString("verdict        fault, and its moments: tried/all\n")
	for _, v := range []Verdict{Broken, Unsteady, Survived, Unchecked, Excused, Unexercised} {
		var details []string
		names := map[string][]string{}
		for _, k := range r.Kinds {
			if verdict, detail := r.verdict(k); verdict == v {
				if names[detail] == nil {
					details = append(details, detail)
				}
				names[detail] = append(names[detail], r.counted(k))
			}
		}
		for _, detail := range details {
			line := strings.TrimSuffix(strings.Join(names[detail], ", ")+": "+detail, ": ")
			b.WriteString(wrap(fmt.Sprintf("%-15s", v), line))
		}
	}
	for _, a := range r.SetAside {
		b.WriteString(wrap(fmt.Sprintf("%-15s", "set aside"), shortName(a.Test)+" "+a.Reason))
	}
	for _, c := range r.Advice {
		b.WriteString(wrap(fmt.Sprintf("%-15s", "advice"), c.Text+". "+c.Remedy))
	}
	if slices.ContainsFunc(r.Kinds, func(k KindResult) bool { v, _ := r.verdict(k); return v == Survived }) {
		b.WriteString("\"Survived\" can also be the work of a runner that repeats failed tests, or of a fixture.\n")
	}
	if r.AsWhole {
		b.WriteString("The search has repeated the whole command, because it could not run its tests one by one.\n")
	}
	if r.TimedOut {
		fmt.Fprintf(&b, "The search has ended at its limit of %v. With --runs, it has none.\n", r.Limit)
	}
	for i, t := range r.Findings {
		b.WriteString("\n" + t.describe(fmt.Sprint(i+1, ". "), repeat))
	}
	return b.String()
}

// describe returns the paragraph for a finding.
func (t Trial) describe(label string, repeat func(Trial) string) string {
	var when []string
	for _, f := range t.Schedule {
		when = append(when, fmt.Sprintf("%q at %s", f.Fault, f.At.Text()))
	}
	text := wrap(label, fmt.Sprintf("With %s%s, %s.", strings.Join(when, " and "), t.in(), t.Cause.Text))
	for _, line := range t.Excerpt {
		text += "   | " + line + "\n"
	}
	if t.Failure == "" {
		text += "   The command reports success nevertheless.\n"
	} else if len(t.Excerpt) == 0 || !strings.HasPrefix(t.Failure, "exit status") {
		text += "   The command has failed: " + t.Failure + ".\n"
	}
	if t.Cause.Remedy != "" {
		text += wrap("   To repair it: ", t.Cause.Remedy)
	}
	return text + "   To repeat it: " + repeat(t) + "\n"
}

// wrap returns text as lines to the right of a label.
func wrap(label, text string) string {
	const width = 110
	lines, line := "", label
	for w := range strings.FieldsSeq(text) {
		if len(line) > len(label) && len(line)+len(w) > width {
			lines, line = lines+strings.TrimRight(line, " ")+"\n", strings.Repeat(" ", len(label))
		}
		line += w + " "
	}
	return lines + strings.TrimRight(line, " ") + "\n"
}

// Summary returns the last sentence of a search without findings.
func (r Result) Summary(seed uint64) string {
	survived := len(r.with(Survived, ""))
	passed := survived + len(r.with(Waited, "")) + len(r.with(Unchecked, ""))
	text := fmt.Sprintf("The command has passed under %s of faults, with seed %d. It was seen to recover from %d.",
		english.Plural(passed, "schedule", ""), seed, survived)
	if n := len(r.with(Excused, "")); n > 0 {
		text += fmt.Sprintf("\nUnder %d more, it has failed as a correct program may. To count that, name the fault in "+
			"--faults.", n)
	}
	return text
}
