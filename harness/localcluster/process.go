//go:build !js

package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/internal/logtext"
)

// stopTimeout is how long the members have to stop before they are killed.
const stopTimeout = 15 * time.Second

// completeVariable sets config.Config.JoinIsComplete in a member.
const completeVariable = "UPKEEP_JOIN_IS_COMPLETE"

// emptyVariable sets config.Config.MayStartEmpty in a member.
const emptyVariable = "UPKEEP_MAY_START_EMPTY"

type state int

const (
	exited   state = iota // no process
	starting              // running, but not yet serving clients
	serving
	paused
	stopping // asked to stop, or killed
)

func (s state) String() string {
	return [...]string{"exited", "starting", "serving", "paused", "stopping"}[s]
}

// process is one member and its current process. It implements fleet.Control.
type process struct {
	Spec
	set *processes
	// pid is the process ID, or 0 without a process.
	pid     atomic.Int64
	healthy atomic.Bool // set once the current process has served clients
	// lastLine is the last line that the process has printed, or the reason why none could be started.
	lastLine atomic.Pointer[string]

	// The lock of the set guards the remaining fields.
	state, beforePause state
	current            *subprocess.Process
	joins              []string // the flags with which a member that was added in this run finds the others
	hasServed          bool     // it has served clients during this run of the program
	wasEnded           bool     // its last process has not exited on its own
}

func (m *process) Place() fleet.Place {
	place := m.place()
	place.DataDir = cmp.Or(m.set.changesOf(m.Number).dir, place.DataDir)
	return place
}

func (m *process) State() (fleet.State, error) {
	switch {
	case m.pid.Load() == 0:
		return fleet.Exited, m.exitReason()
	case m.healthy.Load():
		return fleet.Serving, nil
	}
	return fleet.Starting, nil
}

// exitReason returns the last line that the member's process has printed.
func (m *process) exitReason() error {
	if line := m.lastLine.Load(); line != nil {
		return errors.New(logtext.Short(false, *line))
	}
	return errors.New("it has printed nothing")
}

func (m *process) Start() error {
	m.set.lock.Lock()
	defer m.set.lock.Unlock()
	if m.set.life.Err() != nil {
		return errStopping
	}
	m.startLocked()
	return nil
}

func (m *process) startLocked() {
	p, plan := m.set, m.set.Plan()
	m.lastLine.Store(nil)
	m.healthy.Store(false)
	args, environ := plan.Arguments(m.Number), p.config.Environ
	if m.joins != nil {
		args = plan.arguments(m.Spec, m.joins)
	}
	if plan.formsItself() && plan.Added == 0 && !p.config.Continues && m.current == nil {
		environ = append(slices.Clip(environ), completeVariable+"=1") // later, other machines may have joined
	}
	environ = append(slices.Clip(environ), emptyVariable+"=1")
	alive, ended := context.WithCancel(p.life)
	program, args := cmp.Or(plan.Programs[m.Number], p.config.Program), append(args, p.flagsFor(m.Number)...)
	started, err := subprocess.StartMember(program, args, environ, m.onLine, func(err error) {
		ended()
		m.onExit(err)
	})
	if err != nil {
		p.say("%s cannot be started: %v", m.Name, err)
		p.lose(fmt.Errorf("%s does not serve clients: %w", m.Name, err))
		m.lastLine.Store(new(err.Error()))
		return
	}
	m.current, m.state = started, starting
	m.pid.Store(int64(started.PID()))
	p.tasks.Go(func() {
		if awaitHealth(alive, p.config.Engine.ClientTLS, m.place().ClientURL) == nil {
			m.onServing(started)
		}
		started.Wait()
	})
}

func (m *process) onLine(line string) {
	p := m.set
	m.lastLine.Store(&line)
	p.engine.Logged(m.Number, line)
	// While all members are stopping, each of them warns that it has lost the others.
	if p.life.Err() == nil || logtext.Level(line) != "warn" {
		p.say("%s %s", p.config.Palette.Member(m.Number), logtext.Short(p.config.Palette.On, line))
	}
}

func (m *process) onServing(started *subprocess.Process) {
	p := m.set
	p.lock.Lock()
	defer p.lock.Unlock()
	switch {
	case started != m.current || m.state == exited || m.state == stopping:
		return
	case m.state == paused:
		m.beforePause = serving
	default:
		m.state = serving
	}
	if m.hasServed = true; !p.isReady {
		p.tasks.Go(p.limitStart)
	}
	p.setRemoved(m.Number, false) // a client may have added it again
	m.healthy.Store(true)
	p.say("%s serves clients on %s", p.config.Palette.Bold(m.Name), m.ClientURL())
	p.reviewLocked()
}

func (m *process) onExit(err error) {
	p := m.set
	p.lock.Lock()
	defer p.lock.Unlock()
	m.state, m.wasEnded = exited, m.state == stopping
	m.pid.Store(0)
	text := m.Name + " exited on its own"
	switch exit, failed := errors.AsType[*exec.ExitError](err); {
	case m.wasEnded && m.current.WasKilled():
		text = m.Name + " was killed"
	case m.wasEnded:
		text = m.Name + " has stopped"
	case failed:
		text += ": " + exit.Error()
	}
	if p.life.Err() != nil {
		p.say("%s", p.config.Palette.Bold(text+"."))
	} else if !m.wasEnded { // otherwise, a command reports the end
		p.say("%s", p.config.Palette.Bold(fmt.Sprintf("%s. Type %d to start it again.", text, m.Number)))
		p.lose(fmt.Errorf("%s does not serve clients: %w", m.Name, m.exitReason()))
		p.tasks.Go(func() { p.noticeRemovals(p.life, time.Minute) })
	}
	p.reviewLocked()
}

func (m *process) Kill() error { return m.finish((*subprocess.Process).Kill) }

func (m *process) Stop() error {
	killed := make(chan error, 1)
	late := time.AfterFunc(stopTimeout, func() { killed <- m.Kill() })
	if m.finish((*subprocess.Process).Terminate) == nil && late.Stop() {
		return nil
	}
	return cmp.Or(<-killed, fmt.Errorf("%s has not stopped within %v, and was killed", m.Name, stopTimeout))
}

// finish ends the process, and waits for it.
func (m *process) finish(how func(*subprocess.Process) error) error {
	wait := func() {}
	err := m.signal(how, func() { m.state, wait = stopping, m.current.Wait })
	if err == nil {
		wait()
	}
	return err
}

func (m *process) Pause() error {
	return m.signal((*subprocess.Process).Pause, func() { m.beforePause, m.state = m.state, paused })
}

func (m *process) Resume() error {
	return m.signal((*subprocess.Process).Resume, func() { m.state = m.beforePause })
}

// signal records the next state of the process and sends it a signal, unless it has exited.
func (m *process) signal(send func(*subprocess.Process) error, record func()) error {
	m.set.lock.Lock()
	defer m.set.lock.Unlock()
	if m.state == exited {
		return nil
	}
	record()
	if err := send(m.current); err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	return nil
}
