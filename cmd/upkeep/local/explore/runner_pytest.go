package explore

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// TestVariable contains the ID of the only case that is run.
const TestVariable = "UPKEEP_EXPLORE_TEST"

// skipVariable has a line with the ID of each case that is left out.
const skipVariable = "UPKEEP_EXPLORE_SKIP"

const pluginName = "upkeep_explore"

//go:embed upkeep_explore.py
var plugin []byte

// pytest is the runner for pytest. It leaves the command line alone, and adds a plugin through the environment.
type pytest struct {
	command []string
	dir     string
}

func (p pytest) file(extension string) string { return filepath.Join(p.dir, pluginName+extension) }

func (p pytest) Prepare(a Attempt) (words, environ []string, err error) {
	extended := func(name, separator, value string) string {
		return name + "=" + strings.TrimPrefix(os.Getenv(name)+separator+value, separator)
	}
	return p.command, []string{
		TestVariable + "=" + a.Test, skipVariable + "=" + strings.Join(a.Skip, "\n"),
		extended("PYTEST_PLUGINS", ",", pluginName),
		extended("PYTHONPATH", string(os.PathListSeparator), p.dir),
	}, errors.Join(os.WriteFile(p.file(".py"), plugin, 0o600), os.WriteFile(p.file(".jsonl"), nil, 0o600))
}

func (p pytest) Read(o *Outcome) error {
	text, err := os.ReadFile(p.file(".jsonl"))
	index, running := map[string]int{}, map[string]bool{}
	for line := range bytes.Lines(text) {
		var phase struct {
			Case
			Name string
		}
		if json.Unmarshal(line, &phase) != nil {
			continue // pytest was killed while it wrote this line
		}
		if _, known := index[phase.ID]; !known {
			index[phase.ID], o.Cases = len(o.Cases), append(o.Cases, Case{ID: phase.ID})
		}
		running[phase.ID] = phase.Name != "teardown"
		c := &o.Cases[index[phase.ID]]
		c.Begin = cmp.Or(c.Begin, phase.Begin)
		if c.End = cmp.Or(phase.End, c.End); phase.Failed && !c.Failed {
			c.Failed, c.Assertion, c.Reports = true, phase.Assertion, []Report{{phase.End, "pytest reports a failure"}}
		}
	}
	for i, c := range o.Cases {
		if running[c.ID] {
			o.Cases[i].Failed = true
			o.Cases[i].Begin = cmp.Or(c.Begin, time.Now()) // it has none if its setup has not ended
			o.Crashed = true
		}
	}
	return err
}
