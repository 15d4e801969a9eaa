package local

import (
	"context"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/logtext"
)

// processes implements verbs.Cluster for programs, and control.Cluster for the console, for a cluster whose members are processes.
type processes struct{ *cluster }

// Supports implements verbs.Cluster.
func (processes) Supports(v verbs.Verb) bool { return !v.Virtual }

// servingTimeout is how long Do waits for a started member to serve clients. Without a quorum, a member does not
// serve.
const servingTimeout = 5 * time.Second

// begin executes the commands of one line, which all have the same verb. It does not wait until processes have started or ended. The
// goroutine of cluster.run must not call it.
func (p processes) begin(ctx context.Context, commands []verbs.Command) (said string, err error) {
	switch commands[0].Verb {
	case "status":
		members, err := p.Members(ctx)
		if err != nil {
			return "", err
		}
		return statusTable(members, p.ask(ctx, members)), nil
	case "add":
		return p.addMember(ctx, commands[0])
	}
	for i := range commands {
		if commands[i], err = p.resolve(ctx, commands[i]); err != nil {
			return "", err
		}
	}
	if stopped := p.do(ctx, func() { said, err = p.control(commands) }); stopped != nil {
		return "", stopped
	}
	return said, err
}

// Command implements control.Cluster. It also prints the output in the terminal, unless the command only shows the status.
func (p processes) Command(ctx context.Context, line string) (said string, err error) {
	commands, err := parse(line, p)
	if err != nil {
		return "", err
	}
	if said, err = p.begin(ctx, commands); said != "" && commands[0].Verb != "status" {
		p.say("%s", said)
	}
	return said, err
}

// Do implements verbs.Cluster. Unlike Command, it waits until processes have started or ended.
func (p processes) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	if command, err = p.resolve(ctx, command); err != nil {
		return "", err
	}
	if command.Verb == "restart" {
		members, err := p.Members(ctx)
		if err == nil && command.Member <= len(members) && members[command.Member-1].State != exited.String() {
			_, err = p.Do(ctx, verbs.Command{Verb: "stop", Member: command.Member})
		}
		if err != nil {
			return "", err
		}
		command.Verb = "start"
	}
	if said, err = p.begin(ctx, []verbs.Command{command}); err != nil {
		if command.Verb == "add" {
			err = verbs.Conflict("%v", err)
		}
		return said, err
	}
	name := nameOfMember(command.Member)
	switch command.Verb {
	case "add":
		members, err := p.Members(ctx)
		if err == nil {
			_, err = p.untilServing(ctx, len(members))
		}
		return said, err
	case "kill":
		return name + " was killed", p.await(ctx, command.Member, exited)
	case "stop":
		return name + " has stopped", p.await(ctx, command.Member, exited)
	case "start":
		return p.untilServing(ctx, command.Member)
	}
	return said, nil
}

// electionTime is how long a command that names a role waits for a leader.
const electionTime = 15 * time.Second

// resolve replaces the roles in a command with the numbers of members.
func (p processes) resolve(ctx context.Context, command verbs.Command) (verbs.Command, error) {
	return p.roles.Resolve(command, func() ([]verbs.MemberStatus, error) {
		for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			s, err := p.Status(ctx)
			led := slices.ContainsFunc(s.Members, func(m verbs.MemberStatus) bool { return m.Role == "leader" && !m.Cut })
			if err != nil || led || time.Since(begin) > electionTime {
				return s.Members, err
			}
		}
	})
}

// untilServing blocks until a started member serves clients, and returns a message for the user. If this takes longer
// than servingTimeout, the message says that there is no quorum.
func (p processes) untilServing(ctx context.Context, number int) (said string, err error) {
	name := nameOfMember(number)
	waiting, cancel := context.WithTimeout(ctx, servingTimeout)
	defer cancel()
	err = p.await(waiting, number, serving)
	if err != nil && ctx.Err() == nil && waiting.Err() != nil {
		return name + " is running, but does not serve clients because it has no quorum", nil
	}
	return name + " serves clients", err
}

// await blocks until the member is in the wanted state.
func (c *cluster) await(ctx context.Context, number int, want state) error {
	const pause = 20 * time.Millisecond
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
			why := "it has printed nothing"
			if line := m.lastLine.Load(); line != nil {
				why = logtext.Short(false, *line)
			}
			return verbs.Conflict("%s has exited: %s", m.name, why)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}

// Members implements control.Cluster.
func (p processes) Members(ctx context.Context) (members []control.Member, err error) {
	err = p.do(ctx, func() { members = p.list() })
	return members, err
}

// Status implements verbs.Cluster.
func (p processes) Status(ctx context.Context) (verbs.Status, error) {
	members, err := p.Members(ctx)
	if err != nil {
		return verbs.Status{}, err
	}
	return verbs.Status{Members: p.ask(ctx, members)}, nil
}
