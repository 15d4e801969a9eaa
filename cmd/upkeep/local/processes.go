package local

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/tlsconfig"
)

// longestAdvanceVariable limits how long the command "advance" sleeps with processes.
const longestAdvanceVariable = "UPKEEP_LONGEST_ADVANCE"

// drive creates the engine that executes the commands. With --json, it opens the client ports, so that all clients can suffer faults.
func (c *cluster) drive() (err error) {
	o := c.options
	s := engine.Settings{
		Members: len(c.members), DataDir: o.dataDir, ClientTLS: c.tls, Seed: o.seed, StrictLeases: o.strictLeases, LongestAdvance: time.Minute,
		From: o.source, KeepsData: !o.json,
	}
	if text := os.Getenv(longestAdvanceVariable); text != "" {
		if s.LongestAdvance, err = time.ParseDuration(text); err != nil || s.LongestAdvance <= 0 {
			return fmt.Errorf("%s must be a positive duration, such as 90s or 5m (set to %q)", longestAdvanceVariable, text)
		}
	}
	s.LikeEtcd = o.like != "" && len(o.programs) == 0
	if o.tls {
		files := certificatesIn(o.dataDir)
		s.MemberTLS = tlsconfig.Settings{CertFile: files.memberCert, KeyFile: files.memberKey, TrustedCAFile: files.authority, ClientCertAuth: true}
	}
	if o.json {
		s.Listen = o.listenForClients
		if err := followExplorer(&s); err != nil {
			return err
		}
	}
	c.engine, err = engine.Drive(s, runner{c.network, c})
	return err
}

// listenForClients opens the client port of a member, for the engine.
func (o *options) listenForClients(number int) (net.Listener, error) {
	address := o.spec(number).clientAddress()
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, portError(nameOfMember(number), err, address)
	}
	return l, nil
}

// processes implements verbs.Cluster for programs, and control.Cluster for the console, for a cluster whose members are processes.
type processes struct{ *cluster }

// Supports implements verbs.Cluster.
func (processes) Supports(v verbs.Verb) bool { return !v.Virtual }

// whileRunning returns a context that also ends when the cluster stops. It blocks until the engine knows the members.
func (c *cluster) whileRunning(ctx context.Context) (_ context.Context, cancel func(), err error) {
	if err := c.do(ctx, func() {}); err != nil {
		return nil, nil, err
	}
	ctx, end := context.WithCancel(ctx)
	stop := context.AfterFunc(c.life, end)
	return ctx, func() { stop(); end() }, nil
}

// Do implements verbs.Cluster.
func (p processes) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	ctx, cancel, err := p.whileRunning(ctx)
	if err != nil {
		return "", err
	}
	defer cancel()
	switch {
	case command.Verb == "status":
		members, err := p.Members(ctx)
		if err != nil {
			return "", err
		}
		refusal := p.engine.WatchLogins()
		status, err := p.Status(ctx)
		said = statusTable(members, status.Members)
		if why := refusal(); why != nil {
			said += "\nRoles and sizes are missing: " + why.Error()
		}
		return said, err
	case slices.Contains([]string{"add", "promote", "remove"}, command.Verb) && p.options.formsItself():
		return p.changeVoters(ctx, command)
	}
	return p.engine.Do(ctx, command)
}

// Status implements verbs.Cluster.
func (p processes) Status(ctx context.Context) (verbs.Status, error) {
	ctx, cancel, err := p.whileRunning(ctx)
	if err != nil {
		return verbs.Status{}, err
	}
	defer cancel()
	return p.engine.Status(ctx)
}

// Members implements control.Cluster. Unlike Status, it does not wait for answers of the members.
func (p processes) Members(ctx context.Context) (members []control.Member, err error) {
	err = p.do(ctx, func() {
		for _, m := range p.members {
			if known, cut := p.engine.Has(m.number); known {
				members = append(members, control.Member{
					Number: m.number, Name: m.name, State: m.state.String(), Cut: cut, ClientURL: m.clientURL(), PeerURL: m.peerURL(),
					DataDir: m.dataDir, PID: int(m.pid.Load()),
				})
			}
		}
	})
	return members, err
}

// Command implements control.Cluster. It also prints the output in the terminal, unless the command only shows the status.
func (p processes) Command(ctx context.Context, line string) (string, error) {
	return execute(ctx, line, p, p, func(command verbs.Command, said string) {
		if command.Verb != "status" {
			p.show(command, said)
		}
	})
}

var (
	fault = regexp.MustCompile(`^m(\d+) (was killed|has stopped|is paused|is cut off from the others)$`)
	hints = map[string]string{
		"kill": "Type $1 to start it again.", "stop": "Type $1 to start it again.",
		"pause": "Type resume $1 to let it continue.", "cut": "Type join $1 to reconnect it.",
	}
)

// show prints the answer to a command, and how to undo a fault.
func (c *cluster) show(command verbs.Command, said string) {
	switch {
	case fault.MatchString(said):
		c.say("%s", c.palette.paint(styleBold, fault.ReplaceAllString(said, "$0. "+hints[command.Verb])))
	case !strings.HasSuffix(said, " serves clients"): // onServing prints this, with the address
		c.say("%s", said)
	}
}

// await blocks until the member is in the wanted state.
func (c *cluster) await(ctx context.Context, number int, want state) error {
	const pause = 10 * time.Millisecond
	for {
		var m *member
		var now state
		if err := c.do(ctx, func() { m = c.members[number-1]; now = m.state }); err != nil {
			return err
		}
		switch {
		case now == want:
			return nil
		case now == exited:
			return verbs.Conflict("%s has exited: %v", m.name, m.exitReason())
		}
		if err := routine.Await(ctx, time.After(pause)); err != nil {
			return err
		}
	}
}
