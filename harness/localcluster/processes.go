//go:build !js

package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/links"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup/s3"
)

// Start starts the members of a plan. It does not wait until processes serve clients; see [Cluster.Await].
func Start(cfg Config) (_ *Cluster, err error) {
	if cfg.Virtual {
		return StartVirtual(cfg)
	}
	if cfg.Program == "" {
		if cfg.Program, err = os.Executable(); err != nil {
			return nil, err
		}
	}
	cfg.Engine.LikeEtcd = cfg.Like != "" && len(cfg.Programs) == 0
	flags, err := cfg.Parse(1, cfg.Environ)
	if err != nil && cfg.Manual { // the program of a lab may have other flags
		flags = config.Default()
	} else if err != nil {
		return nil, err
	}
	cfg.Engine.MemberTLS, cfg.Engine.Configure = flags.ClientTLS, func(c *config.Config) { *c = *flags }
	cfg.Engine.OpenBackups = s3.Open
	c, err := newCluster(cfg)
	if err != nil {
		return nil, err
	}
	p := &processes{Cluster: c, network: links.New()}
	if p.driver, err = engine.Drive(c.config.Engine, runner{p.network, p}); err != nil {
		p.network.Close()
		return nil, err
	}
	c.engine = p.driver.Cluster
	c.members = p
	for _, s := range cfg.Specs() {
		if err := p.adopt(s.Number); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	p.lock.Lock()
	defer p.lock.Unlock()
	for _, m := range p.all {
		m.startLocked()
	}
	p.reviewLocked()
	return c, nil
}

// processes is the memberSet with a process for each member.
type processes struct {
	*Cluster
	driver  *engine.Processes
	network *links.Network
	tasks   sync.WaitGroup
	sparing sync.Mutex // held while spare members are passed to the engine

	// lock guards the following fields, and the state of the members. It is taken after the locks of the engine, and
	// before that of the Cluster.
	lock sync.Mutex
	// all also contains the members that were removed or replaced. Their links stay open.
	all       []*process
	isReady   bool
	impatient bool // Config.Patience has passed
}

// member returns the member with the given number. The first call opens its link.
func (p *processes) member(number int) (*process, error) {
	if m := p.find(number); m != nil {
		return m, nil
	}
	m := &process{Spec: p.config.Spec(number), set: p}
	pid := func() int { return int(m.pid.Load()) }
	if _, err := p.network.JoinAt(m.PeerAddress(), m.Name, m.linkedAddress(), pid); err != nil {
		return nil, fmt.Errorf("member %s: %w", m.Name, err)
	}
	p.lock.Lock()
	defer p.lock.Unlock()
	p.all = append(p.all, m)
	return m, nil
}

func (p *processes) known() []*process {
	p.lock.Lock()
	defer p.lock.Unlock()
	return slices.Clone(p.all)
}

func (p *processes) find(number int) *process {
	for _, m := range p.known() {
		if m.Number == number {
			return m
		}
	}
	return nil
}

func (p *processes) adopt(number int) error {
	m, err := p.member(number)
	if err != nil {
		return err
	}
	return p.driver.Adopt(m)
}

// adoptSpare passes the spare members up to the given one to the engine.
func (p *processes) adoptSpare(last int) (err error) {
	p.sparing.Lock()
	defer p.sparing.Unlock()
	for number := p.config.Members + 1; err == nil && number <= min(last, p.config.Members+p.config.Spare); number++ {
		if p.find(number) == nil {
			err = p.adopt(number)
		}
	}
	return err
}

// reviewLocked ends the start once every member has served clients or has exited.
func (p *processes) reviewLocked() {
	awaited := func(m *process) bool { return !m.hasServed && m.state != exited && !p.impatient }
	switch {
	case p.isReady, slices.ContainsFunc(p.all, awaited):
	case slices.ContainsFunc(p.all, func(m *process) bool { return m.hasServed }):
		p.isReady = true
		close(p.ready)
	case !slices.ContainsFunc(p.all, func(m *process) bool { return m.wasEnded }): // otherwise, a command may start it
		p.end(ErrNoneServed)
	}
}

// limitStart ends the start after Config.Patience.
func (p *processes) limitStart() {
	if p.config.Patience > 0 && routine.Sleep(p.life, p.config.Patience) == nil {
		p.lock.Lock()
		defer p.lock.Unlock()
		p.impatient = true
		p.reviewLocked()
	}
}

func (p *processes) do(ctx context.Context, command verbs.Command) (answer engine.Answer, err error) {
	switch command.Verb {
	case "status":
		answer.Text, err = p.table(ctx, humanize.Bytes)
		return answer, err
	case "start":
		if err := p.adoptSpare(command.Member); err != nil {
			return answer, err
		}
	case "add", "promote", "remove":
		defer p.recordDropped(p.List())
		if p.config.formsItself() {
			answer.Text, err = p.changeVoters(ctx, command)
			return answer, err
		}
	}
	return engine.Execute(ctx, p.engine, command)
}

func (p *processes) table(ctx context.Context, size func(uint64) string) (said string, err error) {
	members, _ := p.states(ctx)
	refusal := p.driver.WatchLogins()
	status, err := p.Status(ctx)
	said = statusTable(members, status.Members, size)
	if why := refusal(); why != nil {
		said += "\nRoles and sizes are missing: " + why.Error()
	}
	return said, err
}

func (p *processes) states(context.Context) (members []control.Member, _ error) {
	for _, row := range p.engine.List() {
		m, described := p.find(row.Number), consoleMember(row)
		p.lock.Lock()
		described.State, described.PID = m.state.String(), int(m.pid.Load())
		p.lock.Unlock()
		members = append(members, described)
	}
	return members, nil
}

func (p *processes) console() control.Cluster { return p.Cluster }

// show prints the answer to a command, and how to undo a fault.
func (p *processes) show(command verbs.Command, answer engine.Answer) {
	awaitsStart := startsMember(command) && !command.Typed
	if awaitsStart && p.find(answer.Member).healthy.Load() {
		return // onServing has printed the same, with the address
	}
	p.say("%s", p.withHint(command, answer))
}

func (p *processes) close() error {
	p.noticeRemovals(context.Background(), time.Second)
	running := slices.DeleteFunc(p.known(), func(m *process) bool { return m.pid.Load() == 0 })
	if len(running) > 0 {
		p.say("stopping %d member(s)", len(running))
	}
	for _, m := range running {
		end := m.Stop
		if p.config.Disposable {
			end = m.Kill // etcd would wait for its clients
		}
		p.tasks.Go(func() {
			if err := end(); err != nil {
				p.say("%v", err)
			}
		})
	}
	p.tasks.Wait()
	err := p.engine.Close()
	p.network.Close()
	return err
}
