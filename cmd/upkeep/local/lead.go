package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// Settings configures a cluster that is controlled by a program instead of a user at a terminal.
type Settings struct {
	// Founders is the number of members that Lead starts. Spare is the number of additional members, which have the
	// next numbers. To start one of them, first add it to the cluster or prepare its data directory, and then execute
	// the command "start".
	Founders, Spare int
	// BasePort is the first port, as in upkeep local; 0 selects free ports.
	BasePort int
	// DataDir is an existing, empty directory.
	DataDir string
	// Program is the path of the program that the members run, Upkeep or etcd; "" means this program.
	Program string
	// Virtual runs the members in this process and in virtual time. In that case, Program must be empty and Spare must
	// be 0.
	Virtual bool
	// Console handles the console's paths below /lab. If Console is nil, the console is not served at all.
	Console http.Handler
	// Flags are passed to every member. FlagsFor maps the number of a member to additional flags for this member.
	Flags    []string
	FlagsFor map[int][]string
}

// Cluster is a running cluster. Its methods may be called concurrently.
type Cluster struct {
	verbs.Cluster
	console      *consoleServer
	close        func()
	releasePorts func()
	output       tail

	mu      sync.Mutex
	members []Member
	// flags maps the name of a member to additional flags for its next start.
	flags map[string][]string
}

// Member contains the fixed properties of a member.
type Member struct {
	Number                      int
	Name                        string
	ClientURL, PeerURL, DataDir string
}

// Lead starts a cluster and blocks until all founders serve clients.
func Lead(ctx context.Context, s Settings) (*Cluster, error) {
	specs, release, err := s.specs()
	if err != nil {
		return nil, err
	}
	c := &Cluster{flags: map[string][]string{}, releasePorts: release}
	for _, spec := range specs {
		c.members = append(c.members, Member{spec.number, spec.name, spec.clientURL(), spec.peerURL(), spec.dataDir})
	}
	if s.Virtual {
		err = c.leadVirtual(ctx, s, specs)
	} else {
		err = c.leadProcesses(ctx, s, specs)
	}
	if err != nil {
		release()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) leadProcesses(ctx context.Context, s Settings, specs []spec) error {
	program := s.Program
	if program == "" {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		program = self
	}
	running, cancel := context.WithCancel(context.Background())
	members := newCluster(s.options(specs[0].clientPort), program, withoutSettings(memberEnv(os.Environ(), len(specs))), lineWriter(&c.output), nil)
	members.options.members, members.options.added, members.moreFlags = s.Founders, 0, c.flagsFor // runner.Add updates these counts
	abandon := func(err error) error {
		cancel()
		members.network.Close()
		if members.console != nil {
			members.console.listener.Close()
		}
		return err
	}
	if err := c.openConsole(s.Console, findCtl(program)); err != nil {
		return abandon(err)
	}
	members.console = c.console
	led := spared{processes{members}, specs}
	for _, founder := range specs[:s.Founders] {
		if err := members.add(founder); err != nil {
			return abandon(err)
		}
	}
	done := make(chan struct{})
	var ended error // why the cluster ended by itself; valid once done is closed
	go func() {
		defer close(done)
		ended = members.run(running, make(chan string))
	}()
	c.Cluster, c.close = led, func() { cancel(); <-done }
	for _, m := range c.members[:s.Founders] {
		if err := members.await(ctx, m.Number, serving); err != nil {
			c.Close()
			return fmt.Errorf("%s does not serve clients: %w\n%s", m.Name, cmp.Or(ended, err), c.output.String())
		}
	}
	return nil
}

// openConsole opens the port of the console, unless lab is nil.
func (c *Cluster) openConsole(lab http.Handler, ctl string) (err error) {
	if lab == nil {
		return nil
	}
	if c.console, err = openConsoleServer(0, ctl, nil); err == nil {
		c.console.config.Lab = lab
	}
	return err
}

func (s Settings) options(basePort int) *options {
	return &options{members: s.Founders + s.Spare, added: s.Spare, basePort: basePort, dataDir: s.DataDir, extra: s.Flags, manual: true}
}

// specs returns the settings of all members, with free ports, and the function that releases these ports.
func (s Settings) specs() (specs []spec, release func(), err error) {
	at := func(basePort int) ([]spec, error) {
		specs := s.options(basePort).specs()
		for i := range specs {
			specs[i].args = append(specs[i].args, s.FlagsFor[i+1]...)
		}
		return specs, checkPorts(specs)
	}
	if s.BasePort != 0 {
		specs, err = at(s.BasePort)
		return specs, func() {}, err
	}
	return withFreePorts(at)
}

// withoutSettings removes all settings of members from an environment, so that only their flags apply.
func withoutSettings(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		return strings.HasPrefix(pair, "ETCD_") || strings.HasPrefix(pair, "UPKEEP_")
	})
}

// Members returns all members in order, including the spare ones.
func (c *Cluster) Members() []Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members)
}

// Do implements verbs.Cluster. It blocks until the command has taken effect.
func (c *Cluster) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	said, err = c.Cluster.Do(ctx, command)
	if command.Verb != "add" || err != nil {
		return said, err
	}
	return said, c.refresh(ctx)
}

// refresh updates the list of members.
func (c *Cluster) refresh(ctx context.Context) error {
	status, err := c.Status(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	var now []Member
	for _, m := range status.Members {
		now = append(now, Member{m.Number, m.Name, m.ClientURL, m.PeerURL, m.DataDir})
	}
	spare := slices.DeleteFunc(c.members, func(m Member) bool { return len(now) > 0 && m.Number <= now[len(now)-1].Number })
	c.members = append(now, spare...)
	return err
}

// AddFlags adds flags for a member. They take effect at its next start.
func (c *Cluster) AddFlags(number int, flags ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := nameOfMember(number)
	c.flags[name] = append(c.flags[name], flags...)
}

func (c *Cluster) flagsFor(name string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.flags[name]
}

// spared is a cluster of processes with spare members.
type spared struct {
	processes
	specs []spec
}

// Do implements verbs.Cluster. Before it starts a spare member, it passes this member and the spare ones before it to the engine.
func (s spared) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	if command.Verb != "start" {
		return s.processes.Do(ctx, command)
	}
	var added []*member
	err = s.try(func() (err error) {
		known := len(s.members)
		for err == nil && len(s.members) < min(command.Member, len(s.specs)) {
			err = s.add(s.specs[len(s.members)])
		}
		added = slices.Clone(s.members[known:])
		return err
	})
	for _, m := range added {
		err = errors.Join(err, s.engine.Adopt(controlled{s.cluster, m}))
	}
	if err != nil {
		return "", err
	}
	return s.processes.Do(ctx, command)
}

// Dial connects to a member's API.
func (m Member) Dial() (*grpc.ClientConn, error) {
	return dial(strings.TrimPrefix(m.ClientURL, "http://"), nil)
}

// ConsoleAddress returns the URL of the console, or "" without a console.
func (c *Cluster) ConsoleAddress() string { return c.console.address() }

// Close stops all members.
func (c *Cluster) Close() {
	c.close()
	c.releasePorts()
}

// Output returns the last output of the members, up to 8 KiB.
func (c *Cluster) Output() string { return c.output.String() }

// tail keeps the last tailBytes bytes written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

const tailBytes = 8 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	if extra := len(t.text) - tailBytes; extra > 0 {
		t.text = slices.Delete(t.text, 0, extra)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
