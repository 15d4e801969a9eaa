package explore

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// TestVariable contains the ID of the only case that is run.
const TestVariable = "UPKEEP_EXPLORE_TEST"

const pluginName = "upkeep_explore"

//go:embed upkeep_explore.py
var plugin []byte

// pytest is the runner for pytest. It leaves the command line alone, and adds a plugin through the environment.
type pytest struct {
	command []string
	dir     string
}

func (p pytest) file(extension string) string { return filepath.Join(p.dir, pluginName+extension) }

func (p pytest) Prepare(id string) (words, environ []string, err error) {
	extended := func(name, separator, value string) string {
		return name + "=" + strings.TrimPrefix(os.Getenv(name)+separator+value, separator)
	}
	return p.command, []string{
		TestVariable + "=" + id, extended("PYTEST_PLUGINS", ",", pluginName),
		extended("PYTHONPATH", string(os.PathListSeparator), p.dir),
	}, errors.Join(os.WriteFile(p.file(".py"), plugin, 0o600), os.WriteFile(p.file(".jsonl"), nil, 0o600))
}

func (p pytest) Read(o *Outcome) error {
	text, err := os.ReadFile(p.file(".jsonl"))
	index := map[string]int{}
	for line := range bytes.Lines(text) {
		var phase Case
		if json.Unmarshal(line, &phase) != nil {
			continue // pytest was killed while it wrote this line
		}
		if _, known := index[phase.ID]; !known {
			index[phase.ID], o.Cases = len(o.Cases), append(o.Cases, Case{ID: phase.ID, Begin: phase.Begin})
		}
		c := &o.Cases[index[phase.ID]]
		if c.End = phase.End; phase.Failed && !c.Failed {
			c.Failed, c.Assertion, c.Reports = true, phase.Assertion, []Report{{phase.End, "pytest reports a failure"}}
		}
	}
	return err
}
