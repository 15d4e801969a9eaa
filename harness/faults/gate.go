package faults

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Gate lets the maintenance of a schedule run while no other request of a client does.
type Gate struct {
	create sync.Once     // the channel must be made in the bubble
	turn   chan struct{} // used as a mutex, because virtual time stands still while a goroutine waits for a sync.Mutex
	inside atomic.Int64
	Shut   atomic.Bool // set while a restore replaces the members
}

func (g *Gate) lock(ctx context.Context) error {
	g.create.Do(func() { g.turn = make(chan struct{}, 1) })
	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	for g.Shut.Load() {
		if routine.Sleep(ctx, 10*time.Millisecond) != nil {
			g.Open()
			return ctx.Err()
		}
	}
	return nil
}

// Pass runs f as soon as the gate is open.
func (g *Gate) Pass(ctx context.Context, f func()) error {
	if err := g.lock(ctx); err != nil {
		return err
	}
	g.inside.Add(1)
	defer g.inside.Add(-1)
	g.Open()
	f()
	return nil
}

// Close closes the gate, and waits until all functions that have passed it have returned.
func (g *Gate) Close(ctx context.Context) error {
	if err := g.lock(ctx); err != nil {
		return err
	}
	for g.inside.Load() > 0 {
		if routine.Sleep(ctx, time.Millisecond) != nil {
			g.Open()
			return ctx.Err()
		}
	}
	return nil
}

// Drain waits until the functions that have passed the gate so far have returned.
func (g *Gate) Drain(ctx context.Context) error {
	err := g.Close(ctx)
	if err == nil {
		g.Open()
	}
	return err
}

// Open opens the gate after Close.
func (g *Gate) Open() { <-g.turn }
