package local

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/links"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/logtext"
)

// stopTimeout is how long the members have to stop before they are killed.
const stopTimeout = 15 * time.Second

// completeVariable sets config.Config.JoinIsComplete in a member.
const completeVariable = "UPKEEP_JOIN_IS_COMPLETE"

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

// member is one member and its current process. Only the goroutine of cluster.run uses it, except for spec and the atomic fields.
type member struct {
	spec
	state state
	// beforePause is the state to which a paused member returns when it is resumed.
	beforePause state
	process     *process
	// run counts the processes of this member. Events of earlier processes are ignored.
	run       int
	stopProbe context.CancelFunc
	hasServed bool        // set once the member has served clients during this run of the program
	healthy   atomic.Bool // set once the current process has served clients
	// pid is the process ID, or 0 without a process. The links read it from other goroutines.
	pid atomic.Int64
	// lastLine is the last line that the process has printed, or the reason why no process could be started. When a member
	// fails, it contains the reason.
	lastLine atomic.Pointer[string]
}

// cluster is a set of members. The goroutine of the method run controls them.
type cluster struct {
	program string // path of the program for members without their own
	environ []string
	members []*member
	// unused contains the members that were added before the cluster was replaced, by number. Their links are still open.
	unused map[int]*member
	// engine executes the commands. The method run creates it.
	engine engine.Processes
	// continues is set if the data directory has the cluster of an earlier run.
	continues bool
	// life ends when the cluster begins to stop.
	life context.Context
	// moreFlags returns further flags for the next start of a member. It may be nil.
	moreFlags func(name string) []string
	// options are the command-line options, except that the member count includes members added later. saveLayout saves
	// this count for the next run.
	options    *options
	saveLayout func() error
	palette    palette
	out        io.Writer // receives whole lines, from any goroutine
	// probe blocks until the member serves clients. It returns an error if ctx ends first.
	probe func(ctx context.Context, s spec) error
	// tls is the configuration for connections to the members, nil without TLS.
	tls *tls.Config
	// network connects the members. The method run closes the network in the end.
	network *links.Network
	// console serves the console. It may be nil.
	console *consoleServer
	// banner is printed once, when every member has served clients or has exited.
	banner string
	// serves is called once, when every member has served clients or has exited. It may be nil.
	serves func()
	// acceptsCommands is set while commands can arrive, from the terminal or from the console.
	acceptsCommands bool
	// stopping is set while all members are being stopped. It is atomic, because the goroutines that print the logs
	// read it, too.
	stopping atomic.Bool

	spawner *spawner
	events  chan func() // executed by the method run, in order
	// ended is closed when the method run stops executing events.
	ended chan struct{}
	tasks sync.WaitGroup
}

// newCluster returns a cluster without members. They will run program, and print to out. client is nil without TLS.
func newCluster(o *options, program string, environ []string, out io.Writer, client *tls.Config) *cluster {
	return &cluster{
		program: program, environ: environ, options: o, saveLayout: func() error { return nil }, out: out, probe: probeHealth(client), tls: client,
		unused: map[int]*member{}, network: links.New(), events: make(chan func()), ended: make(chan struct{}),
	}
}

// Errors that end a run.
var (
	errNoneServed = errors.New("every member exited before it served clients; the log lines above show the reason")
	errAllEnded   = errors.New("all members have exited")
)

// run starts every member and handles events until ctx ends, the user enters "quit", or endReason returns an error. It
// then stops all members and waits for their goroutines.
func (c *cluster) run(ctx context.Context, commands <-chan string) error {
	defer c.network.Close()
	if err := c.drive(); err != nil {
		close(c.ended)
		return err
	}
	ctx, quit := context.WithCancel(ctx)
	c.life, c.spawner = ctx, newSpawner()
	c.acceptsCommands = true
	if c.console != nil {
		c.console.start(processes{c})
		defer c.console.stop()
	}
	var err error
	for _, m := range c.members {
		c.start(m)
		err = cmp.Or(err, c.engine.Adopt(controlled{c, m}))
	}
	c.tasks.Go(func() {
		if (prompt{processes{c}, processes{c}, c.say, c.show}).play(ctx, commands) {
			quit()
		} else { // without input, the cluster runs until a signal arrives
			c.send(func() { c.acceptsCommands = c.acceptsCommands && c.console != nil })
		}
	})
	if err == nil {
		err = c.loop(ctx)
	}
	quit()
	c.stopAll()
	close(c.ended)
	err = errors.Join(err, c.engine.Close())
	for _, m := range c.members {
		if m.process != nil {
			m.process.joined.Wait()
		}
	}
	c.tasks.Wait()
	c.spawner.close()
	return err
}

func (c *cluster) loop(ctx context.Context) error {
	for event := range routine.Each(ctx, c.events) {
		event()
		if err := c.endReason(); err != nil {
			return err
		}
	}
	return nil
}

// endReason returns an error if all members have exited and the run cannot continue, because no member ever served
// clients or because no command can start one again.
func (c *cluster) endReason() error {
	anyServed := false
	for _, m := range c.members {
		if m.state != exited {
			return nil
		}
		anyServed = anyServed || m.hasServed
	}
	switch {
	case !anyServed:
		return errNoneServed
	case !c.acceptsCommands:
		return errAllEnded
	}
	return nil
}

// send passes an event to the method run, which executes it. If run has already returned, send does nothing.
func (c *cluster) send(event func()) {
	select {
	case c.events <- event:
	case <-c.ended:
	}
}

var errStopping = errors.New("upkeep local is stopping")

// do executes f on the goroutine of the method run, and blocks until f has returned. It returns an error, without
// executing f, if the cluster is stopping.
func (c *cluster) do(ctx context.Context, f func()) error {
	done, stopping := make(chan struct{}), false
	select {
	case c.events <- func() {
		if stopping = c.stopping.Load(); !stopping {
			f()
		}
		close(done)
	}:
		<-done
	case <-c.ended:
		stopping = true
	case <-ctx.Done():
		return ctx.Err()
	}
	if stopping {
		return errStopping
	}
	return nil
}

func (c *cluster) say(format string, args ...any) { fmt.Fprintf(c.out, format+"\n", args...) }

// start starts a process for a member that has none.
func (c *cluster) start(m *member) {
	m.run++
	run := m.run
	m.lastLine.Store(nil)
	m.healthy.Store(false)
	prefix, args := c.palette.member(m.number, m.name), m.args
	if c.moreFlags != nil {
		args = slices.Concat(args, c.moreFlags(m.name))
	}
	environ := c.environ
	if c.options.formsItself() && c.options.added == 0 && !c.continues && run == 1 { // later, other machines may have joined
		environ = append(slices.Clip(environ), completeVariable+"=1")
	}
	p, err := startProcess(c.spawner, cmp.Or(m.program, c.program), args, environ,
		func(line string) {
			m.lastLine.Store(&line)
			c.engine.Logged(m.number, line)
			// While all members are stopping, each of them warns that it has lost the others. Do not print these
			// warnings.
			if !c.stopping.Load() || logtext.Level(line) != "warn" {
				fmt.Fprintf(c.out, "%s %s\n", prefix, logtext.Short(c.palette.on, line))
			}
		},
		func(err error) { c.send(func() { c.onExit(m, run, err) }) })
	if err != nil {
		c.say("%s cannot be started: %v", m.name, err)
		m.lastLine.Store(new(err.Error()))
		// Send an empty event, because the method run checks after each event whether any member is left.
		c.tasks.Go(func() { c.send(func() {}) })
		return
	}
	m.process, m.state = p, starting
	m.pid.Store(int64(p.pid()))
	ctx, cancel := context.WithCancel(context.Background())
	m.stopProbe = cancel
	c.tasks.Go(func() {
		if err := c.probe(ctx, m.spec); err == nil {
			c.send(func() { c.onServing(m, run) })
		}
	})
}

func (c *cluster) onServing(m *member, run int) {
	switch {
	case run != m.run || m.state == exited || m.state == stopping:
		return
	case m.state == paused:
		m.beforePause = serving
	default:
		m.state = serving
	}
	m.hasServed = true
	m.healthy.Store(true)
	c.say("%s serves clients on %s", c.palette.paint(styleBold, m.name), m.clientURL())
	c.showBanner()
}

// showBanner prints the banner once every member has served clients or has exited. A member that was removed from the
// cluster exits at each start, so the banner must not wait for it.
func (c *cluster) showBanner() {
	served := false
	for _, m := range c.members {
		if !m.hasServed && m.state != exited {
			return
		}
		served = served || m.hasServed
	}
	if served && c.banner != "" {
		c.say("%s", c.banner)
		c.banner = ""
	}
	if served && c.serves != nil {
		c.serves()
		c.serves = nil
	}
}

func (c *cluster) onExit(m *member, run int, err error) {
	if run != m.run {
		return
	}
	m.stopProbe()
	wasStopping := m.state == stopping
	m.state = exited
	m.pid.Store(0)
	how := "exited on its own"
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		how += ": " + exit.Error()
	}
	if wasStopping {
		how = "has stopped"
		if m.process.wasKilled() {
			how = "was killed"
		}
	}
	text := fmt.Sprintf("%s %s.", m.name, how)
	if c.acceptsCommands {
		text += fmt.Sprintf(" Type %d to start it again.", m.number)
	}
	if !wasStopping || c.stopping.Load() { // otherwise, a command reports the end
		c.say("%s", c.palette.paint(styleBold, text))
	}
	c.showBanner()
}

// stopAll stops every process gracefully, and kills those that are still running after stopTimeout.
func (c *cluster) stopAll() {
	c.stopping.Store(true)
	running := 0
	for _, m := range c.members {
		if m.state == exited {
			continue
		}
		running++
		m.stopProbe()
		if c.options.json {
			_ = m.process.kill() // the data is about to be deleted, and etcd would wait for its clients
		} else {
			_ = m.process.terminate() // if this fails, the process is killed after stopTimeout
		}
		m.state = stopping
	}
	if running == 0 {
		return
	}
	c.acceptsCommands = false // from now on, no command can start a member again
	c.say("stopping %d member(s)", running)
	timeout := time.NewTimer(stopTimeout)
	defer timeout.Stop()
	for c.running() > 0 {
		select {
		case event := <-c.events:
			event()
		case <-timeout.C:
			for _, m := range c.members {
				if m.state != exited {
					c.say("%s has not stopped in time; killing it", m.name)
					_ = m.process.kill()
				}
			}
		}
	}
}

func (c *cluster) running() int {
	n := 0
	for _, m := range c.members {
		if m.state != exited {
			n++
		}
	}
	return n
}
