package joining

import (
	"crypto/rand"
	"errors"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Reasons not to confirm or found a set.
var (
	// ErrStarted means that the machine has founded or joined a cluster.
	ErrStarted = errors.New("this machine already belongs to a cluster")
	// ErrOtherSet means that the machine has stored another set, or none. The machines agree as soon as all of them have asked each other
	// again.
	ErrOtherSet = errors.New("it has not reached the same machines")
)

// FoundingState is the part of a Machine that survives a restart.
type FoundingState struct {
	// Self is this machine. Before it has founded or joined a cluster, only its ID is set.
	Self Founder `json:"self"`
	// Set is the latest set that the machine has collected. If the machine is a founder, its cluster was founded with this set.
	Set Set `json:"founders,omitempty"`
	// Contacts are the peer URLs of the members of the cluster that the machine has joined, as of that time. They may
	// all be outside --join, and the machine must know its leader before it can receive the member list.
	Contacts []string `json:"contacts,omitempty"`
}

// Machine is a machine without data. Its methods can be called concurrently. A single lock covers the checks and the writes to the disk, so
// that a machine which is founding a cluster cannot confirm another one.
type Machine struct {
	save func(FoundingState) error

	mu struct {
		routine.Mutex // held while the record is written to the disk
		state         FoundingState
		started       bool // the log was written, or may have been
	}
}

// OpenMachine returns a machine with the state that is on its disk, or with the zero value if there is none. The function save must store a state
// durably. If the machine has no ID yet, OpenMachine creates and saves one.
func OpenMachine(state FoundingState, save func(FoundingState) error) (*Machine, error) {
	m := &Machine{save: save}
	if state.Self.ID == "" {
		state = FoundingState{Self: Founder{ID: rand.Text()}}
		if err := save(state); err != nil {
			return nil, err
		}
	}
	m.mu.state = state
	return m, nil
}

// ID returns the ID of the machine's disk.
func (m *Machine) ID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.state.Self.ID
}

// Collect stores the founders that this machine has found.
func (m *Machine) Collect(s Set) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.mu.started:
		return ErrStarted
	case m.mu.state.Set.equal(s):
		return nil
	}
	return m.saveLocked(FoundingState{Self: m.mu.state.Self, Set: s})
}

// Confirm returns nil if this machine has stored the same set, and has not founded or joined a cluster.
func (m *Machine) Confirm(s Set) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.mu.started:
		return ErrStarted
	case !m.mu.state.Set.equal(s):
		return ErrOtherSet
	}
	return nil
}

// Found founds the cluster with the set that Collect has stored last. Call it only if all founders have confirmed the set since then. The
// function create must write the log.
func (m *Machine) Found(create func(Set) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.started {
		return ErrStarted
	}
	return m.startLocked(m.mu.state.Set, create)
}

// Follow founds a set that another founder has already founded.
func (m *Machine) Follow(s Set, create func(Set) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.mu.started:
		return ErrStarted
	case !s.Has(m.mu.state.Self.ID):
		return ErrOtherSet
	}
	return m.startLocked(s, create)
}

func (m *Machine) startLocked(s Set, create func(Set) error) error {
	if err := m.saveLocked(FoundingState{Self: *s.Find(m.mu.state.Self.ID), Set: s}); err != nil {
		return err
	}
	m.mu.started = true // even if create fails, because it may have written the log
	return create(s)
}

// Join makes this machine a member of an existing cluster, with the given name and URLs. The function create must write an empty log.
func (m *Machine) Join(name string, peerURLs, contacts []string, create func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.started {
		return ErrStarted
	}
	self := Founder{ID: m.mu.state.Self.ID, Name: name, PeerURLs: peerURLs}
	if err := m.saveLocked(FoundingState{Self: self, Contacts: contacts}); err != nil {
		return err
	}
	m.mu.started = true
	return create()
}

func (m *Machine) saveLocked(s FoundingState) error {
	if err := m.save(s); err != nil {
		return err
	}
	m.mu.state = s
	return nil
}
