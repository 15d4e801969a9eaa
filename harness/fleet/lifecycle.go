package fleet

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"
)

// Start starts a member that is not running, and does not wait until it serves clients.
func (m *Member) Start() error {
	m.discarded.Store(false)
	m.CloseClient() // it may have tried to connect while the member was stopped
	err := m.Control.Start()
	m.launched.Store(err == nil)
	return err
}

// StartTogether starts those of the members that are stopped. A member that started first would ask for votes before
// the others listen, and then wait for another election timeout.
func StartTogether(members []*Member) error {
	errs := make([]error, len(members))
	var starts sync.WaitGroup
	for i, m := range members {
		if !m.Runs() {
			starts.Go(func() {
				if err := m.Start(); err != nil {
					errs[i] = fmt.Errorf("starting %s: %w", m.Name, err)
				}
			})
		}
	}
	starts.Wait()
	return cmp.Or(errs...)
}

// Stop ends the member gracefully.
func (m *Member) Stop() error { return m.end(m.Control.Stop) }

// Kill ends the member at once.
func (m *Member) Kill() error { return m.end(m.Control.Kill) }

func (m *Member) end(how func() error) error {
	defer m.CloseClient()
	powerFailed := m.Machine != nil && m.Machine.PowerFailed() // possibly during a start, which has then failed
	if !m.launched.Swap(false) && !powerFailed {
		return nil
	}
	m.blockedUntil.Store(0)
	defer m.paused.Store(false)
	return how()
}

// Pause suspends a running member.
func (m *Member) Pause() error {
	if err := m.MustRun(); err != nil {
		return err
	}
	err := m.Control.Pause()
	m.paused.Store(err == nil)
	return err
}

// Resume lets a paused member continue.
func (m *Member) Resume() error {
	if !m.paused.Swap(false) {
		return fmt.Errorf("%s is not paused", m.Name)
	}
	return m.Control.Resume()
}

// Block is like Defragment, and records that the member is blocked for the given time.
func (m *Member) Block(ctx context.Context, length time.Duration) error {
	if length > 0 && m.Blocked() {
		return fmt.Errorf("%s is still being defragmented; let the time pass first", m.Name)
	}
	if err := m.BlockBy(ctx, length, func() error { return m.Defragment(ctx, length) }); err != nil {
		return fmt.Errorf("defragmenting %s: %w", m.Name, err)
	}
	return nil
}

// BlockBy calls defragment, and records that the member is blocked for the given time.
func (m *Member) BlockBy(ctx context.Context, length time.Duration, defragment func() error) error {
	if length > 0 {
		m.Glance(ctx) // see lastView
	}
	end := time.Now().Add(length)
	if err := defragment(); err != nil {
		return err
	}
	m.blockedUntil.Store(end.UnixNano())
	return nil
}
