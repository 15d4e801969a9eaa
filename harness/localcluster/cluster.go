package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Config configures a cluster. Only the plan is required.
type Config struct {
	Plan
	// Engine has the settings that the plan does not determine, such as the speed of the clock. If DataDir, Listen or
	// Configure are set, they replace the directory, the ports or the flags in the plan of virtual members.
	Engine engine.Settings
	// FlagsFor maps the number of a member to additional flags.
	FlagsFor map[int][]string
	// Environ is the environment of the members.
	Environ []string
	// Out receives the logs of the members and the answers to typed lines, as whole lines from any goroutine.
	Out     io.Writer
	Palette Palette
	// ExpectReport is called before a typed command whose effect Engine.Report may describe. If the report has arrived
	// afterwards, the answer is not printed. It may be nil.
	ExpectReport func(verb string) (arrived func() bool)
	// Allow may refuse a command.
	Allow func(verbs.Command) error

	// The remaining fields are for processes.

	// Program is the program of the members that have none in the plan; "" means this program.
	Program string
	// Spare is the number of further members, which join when the command "start" names them.
	Spare int
	// Continues is set if the members have the data of an earlier run.
	Continues bool
	// Patience limits how long Await waits for further members once one serves clients. 0 means no limit.
	Patience time.Duration
	// Disposable makes Close kill the members instead of stopping them.
	Disposable bool
	// Save is called whenever the plan has changed.
	Save func(Plan) error
}

// Cluster is a running cluster. It implements verbs.Cluster and control.Cluster. Its methods may be called
// concurrently.
type Cluster struct {
	config  Config // its plan is that of the start
	engine  *engine.Cluster
	members memberSet
	// life ends when the cluster begins to stop, or has failed to start.
	life    context.Context
	end     context.CancelCauseFunc
	ready   chan struct{}
	closing sync.Once
	// incomplete ends when a member has exited on its own.
	incomplete context.Context
	lose       context.CancelCauseFunc

	mu struct {
		sync.Mutex
		plan    Plan
		changes map[int]changes
		// home is the directory in which the engine has founded the current virtual cluster.
		home string
	}
}

// memberSet is the part of a cluster that differs between processes and virtual members.
type memberSet interface {
	do(context.Context, verbs.Command) (engine.Answer, error)
	states(context.Context) ([]control.Member, error)
	// table returns the answer to the command "status".
	table(ctx context.Context, size func(uint64) string) (string, error)
	// show prints the answer to a command.
	show(verbs.Command, engine.Answer)
	console() control.Cluster
	close() error
}

// newCluster completes the configuration, and returns a cluster without members.
func newCluster(config Config) (_ *Cluster, err error) {
	s := &config.Engine
	s.Members, s.DataDir = config.Members, cmp.Or(s.DataDir, config.Dir)
	if config.TLS {
		files := config.Certificates()
		if s.ClientTLS, err = files.Client(); err != nil {
			return nil, err
		}
		if s.Identities, err = files.identities(); err != nil {
			return nil, err
		}
	}
	if s.Listen == nil && (config.Virtual || config.Relayed) {
		s.Listen = config.Listen
	}
	c := &Cluster{config: config, ready: make(chan struct{})}
	if s.Configure == nil || !config.Virtual { // otherwise, the members ignore flags
		c.config.Engine.AddFlags = c.addFlags
	}
	c.life, c.end = context.WithCancelCause(context.Background())
	c.incomplete, c.lose = context.WithCancelCause(context.Background())
	c.mu.plan, c.mu.changes = config.Plan, map[int]changes{}
	return c, nil
}

// ErrNoneServed is the error of a cluster that has failed to start.
var ErrNoneServed = errors.New("every member exited before it served clients; the log lines above show the reason")

var errStopping = errors.New("upkeep local is stopping")

// Await blocks until every member has served clients or has exited. Commands are possible before that.
func (c *Cluster) Await(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-c.life.Done():
		return context.Cause(c.life)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// AwaitAll is like Await, but returns an error as soon as a member has exited. The others might wait for it forever.
func (c *Cluster) AwaitAll(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.incomplete, cancel)()
	err := c.Await(ctx)
	return cmp.Or(context.Cause(c.incomplete), err)
}

// Close interrupts the running command, and ends all members. Only the first call has an effect.
func (c *Cluster) Close() (err error) {
	c.closing.Do(func() {
		c.end(errStopping)
		err = c.members.close()
	})
	return err
}

// Plan returns the current plan.
func (c *Cluster) Plan() Plan {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.plan
}

// revise changes the plan, and saves it.
func (c *Cluster) revise(change func(*Plan)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if change(&c.mu.plan); c.config.Save == nil {
		return nil
	}
	return c.config.Save(c.mu.plan)
}

// Member contains the fixed properties of a member.
type Member struct {
	Number                      int
	Name                        string
	ClientURL, PeerURL, DataDir string
}

// List returns the members in order, including the spare ones. It never blocks.
func (c *Cluster) List() (members []Member) {
	last := c.config.Members
	for _, m := range c.engine.List() {
		members, last = append(members, Member{m.Number, m.Name, m.ClientURL, m.PeerURL, m.DataDir}), max(last, m.Number)
	}
	for number := last + 1; number <= c.config.Members+c.config.Spare; number++ {
		s := c.config.Spec(number)
		members = append(members, Member{number, s.Name, s.ClientURL(), s.PeerURL(), s.DataDir})
	}
	return members
}

// Endpoints returns the addresses of the members for clients, as host:port.
func (c *Cluster) Endpoints() (addresses []string) {
	for _, m := range c.List() {
		_, address, _ := strings.Cut(m.ClientURL, "://")
		addresses = append(addresses, address)
	}
	return addresses
}

// Authenticates reports whether clients need a certificate or a password.
func (c *Cluster) Authenticates(ctx context.Context) bool {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	return c.config.TLS || c.engine.Authenticates(ctx)
}

// Majority returns an error that names the missing voters if the others are no majority.
func (c *Cluster) Majority(ctx context.Context) error {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	return c.engine.Majority(ctx)
}

// Console returns the cluster for package control. In virtual time, it can also record and hold.
func (c *Cluster) Console() control.Cluster { return c.members.console() }

func (c *Cluster) say(format string, args ...any) {
	if c.config.Out != nil {
		fmt.Fprintf(c.config.Out, format+"\n", args...)
	}
}
