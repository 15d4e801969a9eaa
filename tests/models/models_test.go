package models

import (
	"fmt"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/unchanged"
)

// model is a file with a model, and the runs that check it.
type model struct {
	file string
	// The configurations that are checked in every run, and larger ones that the full run checks in addition.
	// A configuration is a list of constants, which replace the defaults in the file.
	small, large [][]string
	mistakes     []mistake
}

// mistake is a deliberate mistake in a protocol. With it, Spin must find a violation of the invariant.
type mistake struct {
	what, invariant string
	old, mutated    string   // a text that occurs exactly once in the model and raft.h, and its replacement
	constants       []string // the configuration in which Spin finds the violation
}

func models() []model {
	return []model{
		readIndex(), lostLog(), foundedCluster(), knownMembers(), logDropped(), plainLog(), replacedDatabase(),
		givenUp(),
	}
}

func TestModels(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	needSpin(t)
	for _, m := range models() {
		t.Run(strings.TrimSuffix(m.file, ".pml"), func(t *testing.T) {
			original := read(t, m.file, "raft.h")
			unchanged.Skip(t, original[m.file], original["raft.h"], fmt.Sprint(m))
			runs := m.small
			if longrun.Asked(t) {
				runs = append(runs, m.large...)
			}
			for _, constants := range runs {
				if found := original.search(t, m.file, constants, "-O1"); found != "" {
					t.Errorf("the invariant %s does not hold", found)
					// Search again, to log the smallest number of steps that leads to a violation.
					original.search(t, m.file, constants, "-O1", shortest)
				}
			}
			for _, wrong := range m.mistakes {
				mutated, err := original.with(wrong)
				if err != nil {
					t.Errorf("%s: %v", wrong.what, err)
					continue
				}
				t.Logf("mistake: %s", wrong.what)
				if found := mutated.search(t, m.file, wrong.constants, "-O0", shortest); found != wrong.invariant {
					t.Errorf("%s: found a violation of %q, want %q", wrong.what, found, wrong.invariant)
				}
			}
		})
	}
}

// with returns a copy of the sources that contains the given mistake.
func (s sources) with(m mistake) (sources, error) {
	mutated, n := sources{}, 0
	for name, text := range s {
		n += strings.Count(text, m.old)
		mutated[name] = strings.Replace(text, m.old, m.mutated, 1)
	}
	if n != 1 {
		return nil, fmt.Errorf("the text to replace occurs %d times, want once: %s", n, m.old)
	}
	return mutated, nil
}
