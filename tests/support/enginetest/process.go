package enginetest

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Drive returns a cluster with one process. This process is really the member of a virtual cluster, so that a test can
// let its time pass. tests/e2e/local has the tests with real processes.
func Drive(t *testing.T) (p *engine.Processes, process *engine.Cluster) {
	t.Helper()
	process, _ = Start(t, func(s *engine.Settings) {
		Frozen(s)
		s.Members = 1
		s.Configure = func(c *config.Config) { c.BcryptCost = 4 }
	})
	p, err := engine.Drive(engine.Settings{Members: 1, LongestAdvance: time.Minute, Listen: listen}, unlinked{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Cluster.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := p.Adopt(served{url: "http://" + process.Endpoints()[0]}); err != nil {
		t.Fatal(err)
	}
	return p, process
}

// served is a process that always runs.
type served struct {
	fleet.Control
	url string
}

func (served) State() (fleet.State, error) { return fleet.Serving, nil }
func (served) Pause() error                { return nil }
func (s served) Place() fleet.Place        { return fleet.Place{Number: 1, ClientURL: s.url} }

// unlinked is the runner of a process without peers.
type unlinked struct{ fleet.Runner }

func (unlinked) Isolate(...string) {}
func (unlinked) Prepare() error    { return nil }
