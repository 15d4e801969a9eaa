package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// heldChanges are the changes to files that a script can hold.
var heldChanges = map[string]func(proc.Change) bool{
	// A defragmentation creates its copy.
	"copy": func(c proc.Change) bool { return c.Call == "create" && strings.HasPrefix(filepath.Base(c.Path), "db.") },
	// A member writes to its log.
	"log": func(c proc.Change) bool { return c.Call == "write" && strings.HasSuffix(c.Path, ".wal") },
}

// holds keeps changes of members waiting.
type holds struct {
	t       *testing.T
	changes *proc.Changes
	// end ends all holds. It is nil while there are none.
	end func()

	mu struct {
		sync.Mutex
		// The keys of these maps are the numbers of members.
		matches map[int]func(proc.Change) bool
		reached map[int]bool
	}
}

// interceptChanges adds these probes to a stage:
//
//	hold copy|log   keeps a change of the member waiting
//	held            reports whether such a change has begun to wait
//	release         ends the holds of all members
func interceptChanges(t *testing.T, stage *scenario.Stage) {
	program := &stage.Upkeep
	if stage.Etcd != "" {
		program = &stage.Etcd
	}
	h := &holds{t: t}
	*program, h.changes = proc.WatchProgram(t, *program, os.TempDir())
	h.release()
	t.Cleanup(h.release)
	stage.Probes["hold"] = h.hold
	stage.Probes["held"] = h.held
	stage.Probes["release"] = func(scenario.Client, []string) (string, error) {
		h.release()
		return "", nil
	}
}

func (h *holds) hold(c scenario.Client, args []string) (string, error) {
	if err := h.changes.Err(); err != nil {
		h.t.Skipf("system calls cannot be intercepted: %v", err)
	}
	if len(args) != 1 || heldChanges[args[0]] == nil {
		return "", fmt.Errorf("%w: usage: probe hold copy|log", scenario.ErrInvalid)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.matches[c.Member] = heldChanges[args[0]]
	if h.end == nil {
		_, h.end = h.changes.Hold(h.waits)
	}
	return "", nil
}

// waits reports whether a change has to wait, and records this.
func (h *holds) waits(change proc.Change) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for member, matches := range h.mu.matches {
		if strings.Contains(change.Path, fmt.Sprintf("/m%d/member/", member)) && matches(change) {
			h.mu.reached[member] = true
			return true
		}
	}
	return false
}

func (h *holds) held(c scenario.Client, _ []string) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprint(h.mu.reached[c.Member]), nil
}

func (h *holds) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.matches = map[int]func(proc.Change) bool{}
	h.mu.reached = map[int]bool{}
	if h.end != nil {
		h.end()
		h.end = nil
	}
}
