package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
)

// Result is the result of a search.
type Result struct {
	Kinds  []KindResult
	Trials []Trial
	// Findings has the first broken trial for each cause.
	Findings []Trial
	// Advice lists mistakes in the runs without faults.
	Advice []diagnosis.Cause
}

// KindResult says how often the command has offered a moment for a fault. Lack is the reason if it has not.
type KindResult struct {
	Fault   string
	Moments int
	Lack    string
}

// with returns the trials with a verdict and, unless it is empty, with a fault. An excuse for several faults at once
// counts for none of them.
func (r Result) with(v Verdict, fault string) []Trial {
	return slices.DeleteFunc(slices.Clone(r.Trials), func(t Trial) bool {
		has := slices.ContainsFunc(t.Schedule, func(f faults.ScheduledFault) bool { return f.Fault == fault })
		return t.Verdict != v || fault != "" && (!has || len(t.Schedule) > 1 && (v == Excused || v == Survived))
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
	switch {
	case len(numbers) > 0:
		return Broken, english.PluralWord(len(numbers), "finding", "") + " " + strings.Join(numbers, ", ")
	case len(unsteady) > 0:
		return Unsteady, fmt.Sprintf("a failure with %s has not repeated", unsteady[0].Schedule)
	case len(excused) > 0:
		return Excused, excused[0].Excuse
	case survived > 0:
		return Survived, ""
	case k.Moments > 0 && len(r.with(Unexercised, k.Fault)) == 0:
		return Unexercised, "the search has ended before its turn; see --runs"
	case k.Moments > 0 && k.Fault != faults.Expired:
		return Unexercised, "its requests have not come again, or the state of the cluster has not allowed it"
	}
	return Unexercised, k.Lack
}

// shownFindings is the number of findings that a report describes in full, so that it fits on a screen.
const shownFindings = 3

// Report returns the report for a user. repeat returns the command line for a schedule.
func (r Result) Report(repeat func(faults.Schedule) string) string {
	var b strings.Builder
	for _, v := range []Verdict{Broken, Unsteady, Survived, Excused, Unexercised} {
		var details []string
		names := map[string][]string{}
		for _, k := range r.Kinds {
			if verdict, detail := r.verdict(k); verdict == v {
				if names[detail] == nil {
					details = append(details, detail)
				}
				names[detail] = append(names[detail], k.Fault)
			}
		}
		for _, detail := range details {
			line := strings.TrimSuffix(strings.Join(names[detail], ", ")+": "+detail, ": ")
			b.WriteString(wrap(fmt.Sprintf("%-15s", v), line))
		}
	}
	for _, c := range r.Advice {
		fmt.Fprintf(&b, "%s%15s%s\n", wrap(fmt.Sprintf("%-15s", "advice"), c.Text), "", c.Recipe)
	}
	for i, t := range r.Findings {
		if label := fmt.Sprint(i+1, ". "); i < shownFindings {
			b.WriteString("\n" + t.describe(label, repeat))
		} else {
			b.WriteString(wrap(label, fmt.Sprintf("With %s, %s.", t.Schedule, t.Cause.Text)))
		}
	}
	return b.String()
}

// describe returns the paragraph for a finding.
func (t Trial) describe(label string, repeat func(faults.Schedule) string) string {
	var when []string
	for _, f := range t.Schedule {
		when = append(when, fmt.Sprintf("%q at %s", f.Fault, f.At.Text()))
	}
	text := wrap(label, fmt.Sprintf("With %s, %s.", strings.Join(when, " and "), t.Cause.Text))
	for _, line := range t.Excerpt {
		text += "   | " + line + "\n"
	}
	if t.Failure == "" {
		text += "   The tests do not notice this.\n"
	} else if len(t.Excerpt) == 0 || !strings.HasPrefix(t.Failure, "exit status") {
		text += "   The command has failed: " + t.Failure + ".\n"
	}
	if t.Cause.Recipe != "" {
		text += "   To repair it: " + t.Cause.Recipe + "\n"
	}
	return text + "   To repeat it: " + repeat(t.Schedule) + "\n"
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
	text := fmt.Sprintf("The command has passed under %d schedules of faults, with seed %d.",
		len(r.with(Survived, "")), seed)
	if n := len(r.with(Excused, "")); n > 0 {
		text += fmt.Sprintf("\nUnder %d more, it has failed as a correct program may. To count that, name the fault in "+
			"--faults.", n)
	}
	return text
}
