package explore

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/diagnosis"
)

// Outcome is the outcome of one run of the command.
type Outcome struct {
	// Failure says how the command has failed. It is empty if the command has passed.
	Failure string
	Output  string
	// Tests has the traffic of all clusters of the run. For a cluster that is never reset, the run is one test.
	Tests []diagnosis.Test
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
