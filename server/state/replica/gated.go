package replica

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/raftnode"
)

// Gated returns the state machine for the raft node. If gates is not nil, a test can stall it with them.
func (s *State) Gated(gates *stall.Gates) raftnode.StateMachine {
	if gates == nil {
		return s.Machine
	}
	return gatedMachine{s.Machine, gates}
}

// gatedMachine lets a test stall the applier before each change of the state.
type gatedMachine struct {
	raftnode.StateMachine
	gates *stall.Gates
}

func (m gatedMachine) Apply(e raftnode.Entry) []raftnode.Result {
	m.gates.Pass(stall.Applier)
	return m.StateMachine.Apply(e)
}

func (m gatedMachine) ApplyConfChange(index, term uint64, cc *raftpb.ConfChange,
	install func(accept bool) *raftpb.ConfState,
) raftnode.Result {
	m.gates.Pass(stall.Applier)
	return m.StateMachine.ApplyConfChange(index, term, cc, install)
}

func (m gatedMachine) Restore(file string, index, term uint64) error {
	m.gates.Pass(stall.Applier)
	return m.StateMachine.Restore(file, index, term)
}

func (m gatedMachine) Rebuild(file string, index uint64, reapply func() error) error {
	m.gates.Pass(stall.Applier)
	return m.StateMachine.Rebuild(file, index, reapply)
}
