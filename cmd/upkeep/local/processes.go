package local

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/logtext"
)

// processes implements verbs.Cluster for a cluster whose members are processes.
type processes struct{ *cluster }

var _ verbs.Cluster = processes{}

// Supports implements verbs.Cluster.
func (processes) Supports(v verbs.Verb) bool { return !v.Virtual }

// servingTimeout is how long Do waits for a started member to serve clients. Without a quorum, a member does not
// serve.
const servingTimeout = 5 * time.Second

// Do implements verbs.Cluster.
func (p processes) Do(ctx context.Context, command verbs.Command) (said string, err error) {
	if command, err = p.resolve(ctx, command); err != nil {
		return "", err
	}
	switch command.Verb {
	case "status":
		return p.describe(ctx)
	case "add":
		if said, err = p.addMember(ctx, command); err != nil {
			return "", verbs.Conflict("%v", err)
		}
		var added int
		if err := p.do(ctx, func() { added = len(p.members) }); err != nil {
			return "", err
		}
		_, err = p.untilServing(ctx, added, "")
		return said, err
	case "restart":
		running := false
		if err := p.do(ctx, func() {
			running = command.Member <= len(p.members) && p.members[command.Member-1].state != exited
		}); err != nil {
			return "", err
		}
		if running {
			if _, err := p.Do(ctx, verbs.Command{Verb: "stop", Member: command.Member}); err != nil {
				return "", err
			}
		}
		command.Verb = "start"
	}
	name := ""
	stopped := p.do(ctx, func() {
		if said, err = p.control([]verbs.Command{command}); err == nil && command.Member > 0 {
			name = p.members[command.Member-1].name
		}
	})
	if err := errors.Join(stopped, err); err != nil {
		return said, err
	}
	switch command.Verb {
	case "kill":
		return name + " was killed", p.await(ctx, command.Member, exited)
	case "stop":
		return name + " has stopped", p.await(ctx, command.Member, exited)
	case "start":
		return p.untilServing(ctx, command.Member, name)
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
func (p processes) untilServing(ctx context.Context, number int, name string) (said string, err error) {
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

// describe returns the table of the status command.
func (p processes) describe(ctx context.Context) (string, error) {
	var rows []row
	if err := p.do(ctx, func() { rows = p.rows() }); err != nil {
		return "", err
	}
	return statusTable(p.asked(ctx, rows)), nil
}

// Status implements verbs.Cluster.
func (p processes) Status(ctx context.Context) (s verbs.Status, err error) {
	var rows []row
	if err := p.do(ctx, func() {
		rows = p.rows()
		for _, m := range p.members {
			s.Members = append(s.Members, verbs.MemberStatus{
				Number: m.number, Name: m.name, State: m.state.String(), Cut: m.cut, ClientURL: m.clientURL(), PeerURL: m.peerURL(), DataDir: m.dataDir,
			})
		}
	}); err != nil {
		return s, err
	}
	for i, r := range p.asked(ctx, rows) {
		if m := &s.Members[i]; r.reply != nil {
			m.Role, m.Revision, m.DBSize, m.DBSizeInUse = roleOf(r.reply), r.reply.GetHeader().GetRevision(), r.reply.DbSize, r.reply.DbSizeInUse
			m.Alarms = slices.Collect(strings.SplitSeq(alarmsIn(r.reply.Errors), ","))
			if m.Alarms[0] == "" {
				m.Alarms = nil
			}
		}
	}
	return s, nil
}
