package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/links"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/logtext"
)

// runner implements engine.Runner with processes. The goroutine of cluster.run must not call its methods.
type runner struct {
	*links.Network
	c *cluster
}

// try is like cluster.do, for a function that can fail.
func (c *cluster) try(f func() error) (err error) {
	return cmp.Or(c.do(context.Background(), func() { err = f() }), err)
}

func (r runner) Found() (founders []engine.Member, err error) {
	c, o := r.c, r.c.options
	err = c.try(func() error {
		o.members, o.added = o.members-o.added, 0
		for _, m := range c.members {
			if err := os.RemoveAll(m.dataDir); err != nil {
				return err
			}
			if m.number > o.members {
				c.unused[m.number] = m
			} else {
				founders = append(founders, controlled{c, m})
			}
		}
		c.members = c.members[:o.members]
		return c.saveLayout()
	})
	return founders, err
}

func (r runner) Add(number int, admit func(peerURL string) ([]config.Member, error)) (added engine.Member, err error) {
	c, s := r.c, r.c.options.spec(number)
	if number > maxMembers {
		return nil, fmt.Errorf("upkeep local runs at most %d members", maxMembers)
	}
	if c.unused[number] == nil {
		own := s
		own.clientPort = s.servedPort // the engine has opened its port
		if err := checkPorts([]spec{own}); err != nil {
			return nil, err
		}
	}
	initial, err := admit(s.peerURL())
	if err != nil {
		return nil, err
	}
	err = c.try(func() error {
		c.options.arguments(&s, joinExisting([]string{config.FormatInitialCluster(initial)})...)
		if err := c.add(s); err != nil {
			return err
		}
		added = controlled{c, c.members[number-1]}
		c.options.members++
		c.options.added++
		return c.saveLayout()
	})
	return added, err
}

// controlled implements engine.Member for a process.
type controlled struct {
	c *cluster
	m *member
}

func (p controlled) Place() engine.Place {
	return engine.Place{Number: p.m.number, PeerURL: p.m.peerURL(), DataDir: p.m.dataDir, ClientURL: p.m.servedURL()}
}

func (p controlled) State() (engine.State, error) {
	switch {
	case p.m.pid.Load() == 0:
		return engine.Exited, p.m.exitReason()
	case p.m.healthy.Load():
		return engine.Serving, nil
	}
	return engine.Starting, nil
}

// exitReason returns the last line that the member's process has printed.
func (m *member) exitReason() error {
	if line := m.lastLine.Load(); line != nil {
		return errors.New(logtext.Short(false, *line))
	}
	return errors.New("it has printed nothing")
}

func (p controlled) Start() error {
	return p.c.try(func() error { p.c.start(p.m); return nil })
}

func (p controlled) Kill() error { return p.end(context.Background(), (*process).kill) }

func (p controlled) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if err := p.end(ctx, (*process).terminate); err == nil || ctx.Err() == nil {
		return err
	}
	return cmp.Or(p.Kill(), fmt.Errorf("%s has not stopped within %v, and was killed", p.m.name, stopTimeout))
}

func (p controlled) end(ctx context.Context, how func(*process) error) error {
	if err := p.signal(how, func() { p.m.state = stopping }); err != nil {
		return err
	}
	return p.c.await(ctx, p.m.number, exited)
}

func (p controlled) Pause() error {
	return p.signal((*process).pause, func() { p.m.beforePause, p.m.state = p.m.state, paused })
}

func (p controlled) Resume() error {
	return p.signal((*process).resume, func() { p.m.state = p.m.beforePause })
}

// signal records the next state of the process and sends it a signal, unless it has exited.
func (p controlled) signal(send func(*process) error, record func()) error {
	return p.c.try(func() error {
		if p.m.state == exited {
			return nil
		}
		record()
		if err := send(p.m.process); err != nil {
			return fmt.Errorf("%s: %w", p.m.name, err)
		}
		return nil
	})
}
