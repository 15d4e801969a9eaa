package fleet

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/harness/recording"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// newVirtual returns a fleet whose method Replace starts three virtual members.
func newVirtual(t *testing.T) *Fleet {
	return &Fleet{Patience: 10 * time.Second, Runner: &Machines{
		Founders: 3, Network: memnet.New(1), Messages: NewMessages(recording.New()),
		NewDir: func() (string, error) { return t.TempDir(), nil },
		Configure: func(int, *config.Config) server.Options {
			return server.Options{Logger: zap.NewNop(), Event: func(raftnode.Event) {}}
		},
	}}
}

func TestFleet(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, f := t.Context(), newVirtual(t)
		defer func() { check(f.KillAll()) }()
		for range 2 { // the second cluster has none of the faults of the first
			check(f.Replace(ctx, nil))
			learner, err := f.Add(ctx, true)
			check(err)
			check(f.startAll(ctx))
			f.Runner.Limit(learner.Name, 1)
			check(f.All()[0].Kill())
			check(f.Majority(ctx))
			f.SetCut(f.All()[1], true)
			if err := f.Majority(ctx); err == nil || !strings.Contains(err.Error(), "m1 is stopped, m2 is cut off") {
				t.Errorf("with one voter and a learner: %v", err)
			}
		}
	})
}

// A fault of a schedule may still be at work when its cluster is replaced or closed. If it could open a client, the
// goroutines of that client would remain, and Go would panic at the end of the bubble.
func TestDiscardedMembersOpenNoClients(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newVirtual(t)
		if err := f.Replace(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		members := f.All()
		if err := errors.Join(f.Remove(t.Context(), members[2]), f.KillAll()); err != nil {
			t.Fatal(err)
		}
		for _, m := range members {
			if m.Client().Ctx().Err() == nil {
				t.Errorf("%s has an open client", m.Name)
			}
		}
		started := f.startAll(t.Context())
		_, err := f.Client().Put(t.Context(), "k", "")
		if err := errors.Join(started, err, f.KillAll()); err != nil {
			t.Errorf("after another start: %v", err)
		}
	})
}

// silent is a process that runs, and does not answer.
type silent struct {
	Control
	probe
}

func (silent) State() (State, error)           { return Serving, nil }
func (silent) Place() Place                    { return Place{} }
func (silent) look(context.Context, bool) View { return View{} }

func TestSilentLearnerDoesNotVote(t *testing.T) {
	f, m := &Fleet{}, &Member{Control: silent{}, probe: silent{}}
	f.current.Store(&[]*Member{m})
	m.lastView.Store(&View{Applied: 1, Voters: []string{"http://another:2380"}})
	if voters := f.voters(t.Context()); len(voters) != 0 {
		t.Error("a learner counts as a voter while it does not answer")
	}
}
