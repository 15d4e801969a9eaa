package replay

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
)

// Begins is the text of the first event of a part.
const Begins = "begins"

// Events are the events of a run. Each of them starts with its virtual time. If it belongs to a part, the name of the part follows.
type Events []string

// ReadEvents reads the file that Options.Events has named.
func ReadEvents(path string) (Events, error) {
	text, err := os.ReadFile(path)
	if len(text) == 0 {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n"), err
}

// Hash returns a hash of all events.
func (e Events) Hash() string {
	sum := sha256.Sum256([]byte(strings.Join(e, "\n")))
	return fmt.Sprintf("%x", sum[:16])
}

// partOf returns the part to which an event belongs, and the text after its name.
func partOf(event string) (part Part, text string, found bool) {
	words := strings.SplitN(event, " ", 3)
	if len(words) < 3 {
		return Part{}, "", false
	}
	parts, err := ParseParts(words[1])
	if err != nil || len(parts) != 1 {
		return Part{}, "", false
	}
	return parts[0], words[2], true
}

// Parts returns the clients and the steps that have begun.
func (e Events) Parts() []Part {
	parts := []Part{}
	for _, event := range e {
		if part, text, found := partOf(event); found && text == Begins {
			parts = append(parts, part)
		}
	}
	return parts
}

// Steps returns the events that describe the steps.
func (e Events) Steps() (steps Events) {
	for _, event := range e {
		if _, text, found := partOf(event); found && text != Begins {
			steps = append(steps, event)
		}
	}
	return steps
}

// Difference describes the first event in which two runs differ, after the events that lead to it. It returns "" if the runs are equal.
func (e Events) Difference(other Events) string {
	same := 0
	for same < len(e) && same < len(other) && e[same] == other[same] {
		same++
	}
	if same == len(e) && same == len(other) {
		return ""
	}
	next := func(events Events) string {
		if same == len(events) {
			return "(the run has ended)"
		}
		return events[same]
	}
	before := append(Events{fmt.Sprintf("event %d is the first that differs:", same+1)}, e[max(0, same-5):same]...)
	return strings.Join(before, "\n  ") + "\n- " + next(e) + "\n+ " + next(other)
}
