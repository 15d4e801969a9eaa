package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/internal/statustable"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// Status implements verbs.Cluster.
func (c *Cluster) Status(ctx context.Context) (verbs.Status, error) { return c.kind.status(ctx) }

func (c *Cluster) status(ctx context.Context) verbs.Status {
	members := c.members()
	s := verbs.Status{Members: make([]verbs.MemberStatus, len(members))}
	var asked sync.WaitGroup
	for i, m := range members {
		state, _ := m.State()
		row := &s.Members[i]
		*row = c.row(m)
		row.State = string(state)
		switch {
		case state == Exited:
		case m.paused.Load():
			row.State = "paused"
		default:
			c.showSizes(ctx, m.name)
			asked.Go(func() { describe(row, m.view(ctx)) })
		}
	}
	asked.Wait()
	return s
}

// List returns the names, the addresses and the cuts of the members. Unlike Status, it never blocks.
func (c *Cluster) List() (rows []verbs.MemberStatus) {
	for _, m := range c.members() {
		rows = append(rows, c.row(m))
	}
	return rows
}

func (c *Cluster) row(m *member) verbs.MemberStatus {
	return verbs.MemberStatus{
		Number: m.number, Name: m.name, Cut: m.cut.Load(), ClientURL: c.clientURL(m.name).String(),
		PeerURL: m.PeerURL(), DataDir: m.DataDir(),
	}
}

// Authenticates reports whether the cluster is known to have authentication enabled.
func (c *Cluster) Authenticates(ctx context.Context) (enabled bool) {
	_, err := c.command(ctx, func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
		defer cancel()
		status, err := c.client().AuthStatus(ctx)
		enabled = err == nil && status.Enabled
		return "", err
	})
	return enabled || errors.Is(err, errNoPassword)
}

// describe fills in the fields of a member that serves clients.
func describe(row *verbs.MemberStatus, v view) {
	if v.ID == 0 {
		return
	}
	row.Revision, row.DBSize, row.DBSizeInUse = v.Revision, v.Size, v.SizeInUse
	row.Role = statustable.Role(v.ID, v.Leader, v.Learner)
	row.Alarms = slices.Compact(slices.Sorted(slices.Values(v.Alarms)))
}

// table formats the status for a terminal of 80 columns.
func table(s verbs.Status) string {
	rows := []string{"member\tstate\tclients\trole\trevision\tdb size\tin use\talarms"}
	for _, m := range s.Members {
		if m.Cut {
			m.State += ", cut"
		}
		cells := []string{m.Name, m.State, statustable.Port(m.ClientURL), cmp.Or(m.Role, "-"), statustable.Figures(m), strings.Join(m.Alarms, ",")}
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
