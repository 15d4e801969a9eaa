package replay

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The variables in the environment of a simulation.
const (
	// SeedVariable seeds the simulation and the changed runtime.
	SeedVariable = "UPKEEP_TEST_SEED"
	// OnlyVariable selects the parts of a run; see Plan.
	OnlyVariable = "UPKEEP_SIMULATION_ONLY"
	// EventsVariable names a file to which a run writes its events, one in each line.
	EventsVariable = "UPKEEP_SIMULATION_EVENTS"
	// PageVariable names the file in which a failed run saves its recording as a page.
	PageVariable = "UPKEEP_SIMULATION_PAGE"
	// LastEventVariable is a number of events after which a run saves the page and ends. A run that is about to crash cannot save it later.
	LastEventVariable = "UPKEEP_SIMULATION_LAST_EVENT"
)

// Plan describes one run of the simulation.
type Plan struct {
	Seed uint64
	// Only contains the parts that remain of the run. If it is nil, the run has all its parts.
	Only []Part
}

// Part is a step or a client, which can be left out of a run. It is written as "s7" or "c2".
type Part struct {
	Kind   byte // Step or Client
	Number int  // from 1
}

// The kinds of parts.
const (
	Step   = 's'
	Client = 'c'
)

func (p Part) String() string { return fmt.Sprintf("%c%d", p.Kind, p.Number) }

// Has reports whether a part belongs to the run.
func (p Plan) Has(part Part) bool { return p.Only == nil || slices.Contains(p.Only, part) }

// Reaches reports whether the run continues with step n. A whole run does so while it has time left, and any other one up to its last step.
func (p Plan) Reaches(n int, hasTime bool) bool {
	if p.Only == nil {
		return hasTime
	}
	return slices.ContainsFunc(p.Only, func(part Part) bool { return part.Kind == Step && part.Number >= n })
}

// Command returns the command that repeats the run.
func (p Plan) Command() string {
	if p.Only == nil {
		return fmt.Sprintf("make replay SEED=%d", p.Seed)
	}
	return fmt.Sprintf("make replay SEED=%d ONLY=%s", p.Seed, formatParts(p.Only))
}

// noParts stands for a run without steps and clients.
const noParts = "none"

func formatParts(parts []Part) string {
	if parts != nil && len(parts) == 0 {
		return noParts
	}
	words := make([]string, len(parts))
	for i, part := range parts {
		words[i] = part.String()
	}
	return strings.Join(words, ",")
}

// ParseParts reads a value for Plan.Only, such as "c2,s1,s7".
func ParseParts(text string) ([]Part, error) {
	if text == "" {
		return nil, nil
	}
	parts := []Part{}
	if text == noParts {
		return parts, nil
	}
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.ParseUint(word[min(1, len(word)):], 10, 16)
		if err != nil || n == 0 || word[0] != Step && word[0] != Client {
			return nil, fmt.Errorf("%q is neither a step nor a client; write a list such as c2,s1,s7", word)
		}
		parts = append(parts, Part{word[0], int(n)})
	}
	return parts, nil
}
