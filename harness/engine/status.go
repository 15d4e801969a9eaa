package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/statustable"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Status implements verbs.Cluster.
func (c *Cluster) Status(ctx context.Context) (s verbs.Status, err error) {
	if c.bubble.RealTime() {
		return c.status(ctx), nil // the running command may sleep
	}
	_, err = c.command(ctx, func(ctx context.Context) (string, error) { s = c.status(ctx); return "", nil })
	return s, err
}

func (c *Cluster) status(ctx context.Context) verbs.Status {
	members := c.fleet.All()
	s := verbs.Status{Members: make([]verbs.MemberStatus, len(members))}
	if !c.bubble.RealTime() {
		s.Time, s.Speed, s.Held = new(time.Now()), new(c.bubble.Speed()), c.bubble.Held()
	}
	var asked sync.WaitGroup
	for i, m := range members {
		state, _ := m.State()
		if state == fleet.Starting && m.Machine != nil {
			state = fleet.Serving // it answers requests that need no quorum
		}
		row := &s.Members[i]
		*row = c.row(m)
		row.State = string(state)
		switch {
		case state == fleet.Exited:
		case m.IsPaused():
			row.State = "paused"
		default:
			c.showSizes(ctx, m.Name)
			asked.Go(func() { describe(row, m.View(ctx)) })
		}
	}
	asked.Wait()
	return s
}

// List returns the names, the addresses and the cuts of the members. Unlike Status, it never blocks.
func (c *Cluster) List() (rows []verbs.MemberStatus) {
	for _, m := range c.fleet.All() {
		rows = append(rows, c.row(m))
	}
	return rows
}

func (c *Cluster) row(m *fleet.Member) verbs.MemberStatus {
	return verbs.MemberStatus{
		Number: m.Number, Name: m.Name, Cut: m.IsCut(), ClientURL: c.clientURL(m.Number).String(),
		PeerURL: m.Place().PeerURL, DataDir: m.Place().DataDir,
	}
}

// clientURL returns the URL at which clients reach a member. It has no host if a reset has just removed the member.
func (c *Cluster) clientURL(number int) *url.URL {
	u := &url.URL{Scheme: "http"}
	if c.settings.ClientTLS != nil || c.settings.PortTLS != nil {
		u.Scheme = "https"
	}
	if port := c.path.Port(number); port != nil && c.settings.Listen != nil {
		u.Host = port.Address()
	} else if m, err := memberOf(c.fleet, number); err == nil {
		_, u.Host, _ = strings.Cut(m.Place().ClientURL, "://")
	}
	return u
}

// Endpoints returns the addresses of the founding members.
func (c *Cluster) Endpoints() []string {
	var out []string
	for number := 1; number <= c.settings.Members; number++ {
		out = append(out, c.clientURL(number).Host)
	}
	return out
}

// Majority returns an error that names the missing voters if the others are no majority.
func (c *Cluster) Majority(ctx context.Context) error {
	_, err := c.command(ctx, func(ctx context.Context) (string, error) { return "", c.fleet.Majority(ctx) })
	return err
}

// Authenticates reports whether the cluster is known to have authentication enabled.
func (c *Cluster) Authenticates(ctx context.Context) (enabled bool) {
	_, err := c.command(ctx, func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
		defer cancel()
		status, err := c.fleet.Client().AuthStatus(ctx)
		enabled = err == nil && status.Enabled
		return "", err
	})
	return enabled || errors.Is(err, errNoPassword)
}

// describe fills in the fields of a member that serves clients.
func describe(row *verbs.MemberStatus, v fleet.View) {
	if v.ID == 0 {
		return
	}
	row.Revision, row.DBSize, row.DBSizeInUse = v.Revision, v.Size, v.SizeInUse
	row.Role = statustable.Role(v.ID, v.Leader, v.Learner)
	row.Alarms = slices.Compact(slices.Sorted(slices.Values(v.Alarms)))
}

// Table formats the status for a terminal of 80 columns.
func Table(s verbs.Status, size func(uint64) string) string {
	rows := []string{"member\tstate\tclients\trole\trevision\tdb size\tin use\talarms"}
	for _, m := range s.Members {
		if m.Cut {
			m.State += ", cut"
		}
		cells := []string{
			m.Name, m.State, statustable.Port(m.ClientURL), cmp.Or(m.Role, "-"),
			statustable.Figures(m, size), strings.Join(m.Alarms, ","),
		}
		rows = append(rows, strings.Join(cells, "\t"))
	}
	if s.Time == nil {
		return statustable.Format(rows)
	}
	clock := "time stands still"
	if s.Held {
		clock = "time is held"
	} else if *s.Speed > 0 {
		clock = fmt.Sprintf("speed %g", *s.Speed)
	}
	return statustable.Format(rows) + "\nvirtual time " + stamp(*s.Time) + ", " + clock
}
