package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// fault is a deliberate mistake for exercise 5: a build of package raftnode that lacks one safety check.
type fault struct {
	name string
	// mutation is the description of the fault in tests/prove. scene is the subtest of TestRegister that detects it.
	mutation, scene string
	// effect describes what this build does wrong. reason explains why the resulting history is impossible.
	effect, reason string
}

func faults() []fault {
	return []fault{{
		name:     "sync",
		mutation: "log: raft gets its answer before the log is synced",
		scene:    "power cut",
		effect:   "In this build, a member acknowledges log entries before it has synced them to the disk.",
		reason: `The put had been acknowledged, so every later get must return its value. But no member had the entry on its disk. That
is why Upkeep acknowledges an entry only after the sync, and why a put takes at least as long as one sync.`,
	}, {
		name:     "majority",
		mutation: "stale read: a leader answers without asking a majority",
		scene:    "cut-off leader",
		effect:   "In this build, a leader answers reads without asking whether a majority still follows it.",
		reason: `The get began after the second put had been acknowledged, so it must return 2. But the old leader did not know that it
had been replaced. Had it asked the others, it would have received no answer, and would not have returned an old value.`,
	}, {
		name:     "term",
		mutation: "stale read: a new leader answers others before an entry of its term is committed",
		scene:    "unaware leader",
		effect:   "In this build, a new leader answers reads before an entry of its own term is committed.",
		reason: `The get began after the second put had been acknowledged, so it must return 2. The new leader had the entry of this
put, but did not know yet that it was committed. So it returned a read index that was too low, and the reader did not
wait for the entry. Once an entry of the new term is committed, all entries before it are committed too, and the leader
knows that. That is why it has to wait.`,
	}}
}

func faultNames() (names []string) {
	for _, f := range faults() {
		names = append(names, f.name)
	}
	return names
}

// breakIt runs a build with a fault, and prints the history that results.
func (w *workshop) breakIt(e *exercise, n int, name string) error {
	if e.pkg != "raftnode" {
		return fmt.Errorf("exercise %d has no checks to leave out; try `make exercise N=5 BREAK=%s`", n, name)
	}
	for _, f := range faults() {
		if f.name != name {
			continue
		}
		picture := w.path(e, "register.html")
		if err := os.MkdirAll(filepath.Dir(picture), 0o755); err != nil {
			return err
		}
		fmt.Println(f.effect + "\n")
		history, err := f.history(w.root, filepath.Dir(picture))
		if err != nil {
			return err
		}
		fmt.Printf("The checker has found a history that is impossible for a correct store:\n\n%s\n\n%s\n\nThe same as a picture, for a browser: %s\n", history, f.reason, w.shown(picture))
		return nil
	}
	return fmt.Errorf("BREAK=%s is unknown; choose one of: %s", name, strings.Join(faultNames(), ", "))
}

// history returns the shortest impossible history of a build with the fault, and writes a picture of it to the
// directory pictures.
func (f *fault) history(root, pictures string) (string, error) {
	dir, err := os.MkdirTemp("", "upkeep-exercise-*")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	prove := exec.Command("go", "run", "./tests/prove", "-only", "^"+regexp.QuoteMeta(f.mutation)+"$", "-overlay", dir)
	prove.Dir, prove.Stderr = root, os.Stderr
	overlay, err := prove.Output()
	if err != nil {
		return "", err
	}
	program, err := build(root, dir, strings.TrimSpace(string(overlay)), "raftnode")
	if err != nil {
		return "", err
	}
	test := exec.Command(program, "-test.run", exactly("TestRegister/"+strings.ReplaceAll(f.scene, " ", "_")))
	test.Dir, test.Env = filepath.Join(root, "raftnode"), append(os.Environ(), "UPKEEP_TEST_ARTIFACTS="+pictures)
	out, err := test.CombinedOutput()
	if err == nil {
		return "", fmt.Errorf("the checker found no impossible history in a build without the check %s", f.name)
	}
	lines := firstMessage(string(out))
	return strings.Join(lines[min(1, len(lines)):], "\n"), nil // without the heading
}
