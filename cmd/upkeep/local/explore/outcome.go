package explore

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
)

// Outcome is the outcome of one run of the command.
type Outcome struct {
	// Failure says how the command has failed. It is empty if the command has passed.
	Failure string
	Output  string
	// Tests has the traffic of all clusters of the run. For a cluster that is never reset, the run is one test.
	Tests []diagnosis.Test
	// Cases are the tests that the command has run, if its Runner is known.
	Cases []Case
	// Crashed is set if a program has ended in the middle of its tests. Cases then lacks the later ones.
	Crashed bool
	Took    time.Duration
}

// facts returns the facts of all clusters.
func (o Outcome) facts() diagnosis.Test { return slices.Concat(o.Tests...) }

// add adds the traffic of a later run, and the cases that are new in it.
func (o *Outcome) add(later Outcome) {
	o.Tests = append(o.Tests, later.Tests...)
	for _, c := range later.Cases {
		if !slices.ContainsFunc(o.Cases, func(old Case) bool { return old.ID == c.ID }) {
			o.Cases = append(o.Cases, c)
		}
	}
}

// during returns the traffic between two times.
func (o Outcome) during(begin, end time.Time) (part Outcome) {
	for _, t := range o.Tests {
		kept := diagnosis.Test{t[0]}
		for _, f := range t[1:] {
			if !f.At.Before(begin) && !f.At.After(end) {
				kept = append(kept, f)
			}
		}
		part.Tests = append(part.Tests, kept)
	}
	return part
}

// span returns the time from the first request to the end of the traffic. Unlike Took, it has no time for builds.
func (o Outcome) span() (total time.Duration) {
	for _, t := range o.Tests {
		if i := slices.IndexFunc(t, func(f diagnosis.Fact) bool { return f.Kind == diagnosis.Call }); i >= 0 {
			total += t[len(t)-1].At.Sub(t[i].At)
		}
	}
	return total
}

func (o Outcome) any(match func(diagnosis.Fact) bool) bool {
	return slices.ContainsFunc(o.Tests, func(t diagnosis.Test) bool { return slices.ContainsFunc(t, match) })
}

func (o Outcome) has(kind diagnosis.Kind) bool {
	return o.any(func(f diagnosis.Fact) bool { return f.Kind == kind })
}

// HasRequests reports whether the command has sent a request that a schedule can affect.
func (o Outcome) HasRequests() bool {
	return o.any(func(f diagnosis.Fact) bool { return f.Number > 0 || f.Kind == diagnosis.Struck })
}

// Struck reports whether a fault of the schedule has taken place.
func (o Outcome) Struck() bool {
	count := map[diagnosis.Kind]int{}
	for _, t := range o.Tests {
		for _, f := range t {
			count[f.Kind]++
		}
	}
	return count[diagnosis.Struck] > count[diagnosis.Spared]
}

// Causes returns the causes in all tests, the best explanations first.
func (o Outcome) Causes() (causes []diagnosis.Cause) {
	for _, t := range o.Tests {
		causes = append(causes, t.Causes()...)
	}
	slices.SortStableFunc(causes, func(a, b diagnosis.Cause) int { return int(a.Rule - b.Rule) })
	return causes
}

// AppendFact adds a line with a fact to a file, which clusters in several processes may share. It ignores errors: the
// file is gone if a cluster has outlived its run.
func AppendFact(path string, f diagnosis.Fact) {
	if file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0); err == nil {
		_ = json.NewEncoder(file).Encode(f)
		file.Close()
	}
}

// ReadTests reads a file of AppendFact. The tests that are still open end at the given time.
func ReadTests(path string, end time.Time) (tests []diagnosis.Test, err error) {
	text, err := os.ReadFile(path)
	index := map[string]int{}
	for line := range bytes.Lines(text) {
		var f diagnosis.Fact
		if json.Unmarshal(line, &f) != nil {
			continue // a cluster is still writing this line
		}
		if _, known := index[f.Test]; !known {
			index[f.Test], tests = len(tests), append(tests, nil)
		}
		tests[index[f.Test]] = append(tests[index[f.Test]], f)
	}
	for i, t := range tests {
		if !t.Has(diagnosis.Ended) {
			tests[i] = append(t, diagnosis.Fact{Kind: diagnosis.Ended, At: end})
		}
	}
	return tests, err
}
