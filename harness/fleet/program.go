package fleet

import (
	"context"
	"errors"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server"
)

// program runs a virtual member as the program upkeep does.
type program struct {
	cancel context.CancelFunc
	ended  chan struct{}
	err    error // why the program has ended; read it after ended is closed
}

// RunProgram starts a stopped member in the background, as the program upkeep does. It starts the member again whenever
// the member asks for that, for example to join anew after its removal. Stop and Kill end the program, even while it
// still waits for other machines.
func (m *Virtual) RunProgram() error {
	if err := m.Machine.Mount(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &program{cancel: cancel, ended: make(chan struct{})}
	m.program.Store(p)
	m.member.launched.Store(true)
	go func() {
		defer close(p.ended)
		p.err = m.keepRunning(ctx)
	}()
	return nil
}

// keepRunning returns when ctx ends, or when the member has ended for good. It leaves the last server to Stop or Kill.
func (m *Virtual) keepRunning(ctx context.Context) error {
	for ctx.Err() == nil {
		s, err := m.Launch(ctx)
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.Done():
		}
		if err := s.Err(); !errors.Is(err, server.ErrStartAgain) {
			return err
		}
		m.member.CloseClient()
		_ = m.Machine.Stop() // it has already ended with an error
	}
	return nil
}

// HasProgram reports whether RunProgram has started the member, and neither Stop nor Kill was called since.
func (m *Virtual) HasProgram() bool { return m.program.Load() != nil }

// ProgramError returns the error with which the program has ended by itself, or nil while it runs.
func (m *Virtual) ProgramError() error {
	if p := m.program.Load(); p != nil && routine.Closed(p.ended) {
		return p.err
	}
	return nil
}

// EndProgram keeps the member from being started again. If it has a server, this server continues.
func (m *Virtual) EndProgram() {
	if p := m.program.Load(); p != nil {
		p.cancel()
		<-p.ended
		m.program.Store(nil)
	}
}
