package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// manager acts as systemd: it ends a service that does not become ready in time, or whose watchdog is silent.
type manager struct {
	mu            sync.Mutex
	startDeadline time.Time // extended by the service
	lastAlive     time.Time
	states        []string // without repetitions
}

func (m *manager) notify(state string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for line := range strings.Lines(state) {
		line = strings.TrimSpace(line)
		if text, found := strings.CutPrefix(line, "EXTEND_TIMEOUT_USEC="); found {
			if extension, err := time.ParseDuration(text + "us"); err == nil && time.Now().Add(extension).After(m.startDeadline) {
				m.startDeadline = time.Now().Add(extension)
			}
		}
		if line == "WATCHDOG=1" {
			m.lastAlive = time.Now()
		}
		if name, _, _ := strings.Cut(line, "="); name != "EXTEND_TIMEOUT_USEC" && !slices.Contains(m.states, line) {
			m.states = append(m.states, line)
		}
	}
}

// inVirtualTime runs a test in virtual time. serve uses signals, for which the runtime starts a goroutine at the first use. This goroutine
// must be outside of the bubble.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	signal.Reset()
	virtual.Test(t, test)
}

// A member without a majority must not be ended by systemd, however long it waits. Once it is told to stop, it must not extend the timeout
// any more.
func TestServiceWaitsForMajority(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const watchdog = 10 * time.Second
		start := time.Now()
		systemd := &manager{startDeadline: start.Add(90 * time.Second), lastAlive: start}
		m := &fakeServer{ready: make(chan struct{}), done: make(chan struct{})}
		opened := make(chan struct{})
		p, _, _ := testProgram(func(context.Context) (member, error) { <-opened; return m, nil })
		p.notify, p.watchdog = systemd.notify, watchdog
		cfg := config.Default()
		cfg.Complete()
		signals, ended := make(chan os.Signal), make(chan struct{})
		go func() {
			defer close(ended)
			if received, err := p.serve(cfg, zap.NewNop(), signals); received != syscall.SIGTERM || err != nil {
				t.Errorf("received %v, %v", received, err)
			}
		}()
		// survive checks every second whether systemd would end the service.
		survive := func(what string, period time.Duration, started bool) {
			t.Helper()
			for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(time.Second) {
				systemd.mu.Lock()
				late := !started && time.Now().After(systemd.startDeadline) || time.Since(systemd.lastAlive) > watchdog
				systemd.mu.Unlock()
				if late {
					t.Errorf("%s: ended after %s", what, time.Since(start))
					return
				}
			}
		}
		survive("opening the data directory", time.Hour, false)
		close(opened)
		survive("waiting for a majority", time.Hour, false)
		close(m.ready)
		survive("ready", time.Hour, true)
		signals <- syscall.SIGTERM
		<-ended
		want := []string{
			"WATCHDOG=1", "STATUS=Opening the data directory", "STATUS=Waiting for quorum", "STATUS=", "READY=1",
			"STOPPING=1",
		}
		if !slices.Equal(systemd.states, want) {
			t.Errorf("reported %q, want %q", systemd.states, want)
		}
	})
}

// A member that is stopped while it starts must not extend the timeout of the stop.
func TestStopIsNotExtended(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		systemd := &manager{}
		slow := make(chan struct{})
		p, _, _ := testProgram(func(context.Context) (member, error) { <-slow; return nil, context.Canceled })
		p.notify = systemd.notify
		cfg := config.Default()
		cfg.Complete()
		signals, ended := make(chan os.Signal), make(chan struct{})
		go func() { defer close(ended); _, _ = p.serve(cfg, zap.NewNop(), signals) }()
		time.Sleep(time.Minute)
		signals <- syscall.SIGTERM
		synctest.Wait()
		deadline := systemd.startDeadline
		time.Sleep(time.Hour)
		if !systemd.startDeadline.Equal(deadline) {
			t.Errorf("the timeout was extended by %s after the signal", systemd.startDeadline.Sub(deadline))
		}
		close(slow)
		<-ended
	})
}
