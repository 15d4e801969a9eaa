package virtual

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server"
)

// Status implements verbs.Cluster.
func (c *Cluster) Status(ctx context.Context) (s verbs.Status, err error) {
	_, err = c.command(ctx, func(context.Context) (string, error) {
		s = c.status()
		return "", nil
	})
	return s, err
}

func (c *Cluster) status() verbs.Status {
	now, speed := time.Now(), float64(c.bubble.speed.Load())/speedUnit
	s := verbs.Status{Time: &now, Speed: &speed, Held: c.bubble.held.Load()}
	for _, m := range c.cluster.Members() {
		row := verbs.MemberStatus{
			Number: numberOf(m), Name: m.Name, State: "serving", Cut: c.faults.cut.has(m), ClientURL: c.clientURL(m.Name).String(), PeerURL: m.PeerURL(), DataDir: m.DataDir(),
		}
		switch {
		case !runs(m):
			row.State = "exited"
		case c.faults.paused.has(m):
			row.State = "paused"
		default:
			describe(&row, m.Server())
		}
		s.Members = append(s.Members, row)
	}
	return s
}

// describe fills in the fields of a member that serves clients.
func describe(row *verbs.MemberStatus, s *server.Server) {
	figures := s.Figures()
	row.Revision, row.DBSize, row.DBSizeInUse = s.Revision(), figures.File, figures.InUse
	switch lead := s.Leader(); {
	case figures.IsLearner:
		row.Role = "learner"
	case lead == 0:
		row.Role = "no leader"
	case lead == s.ID():
		row.Role = "leader"
	default:
		row.Role = "follower"
	}
	for _, a := range s.Alarms() {
		if kind := a.Alarm.String(); !slices.Contains(row.Alarms, kind) {
			row.Alarms = append(row.Alarms, kind)
		}
	}
}

// table formats the status for a terminal of 80 columns.
func table(s verbs.Status) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, "member\tstate\tclients\trole\trevision\tdb size\tin use\talarms")
	for _, m := range s.Members {
		state := m.State
		if m.Cut {
			state += ", cut"
		}
		role, revision, size, inUse := "-", "-", "-", "-"
		if m.Role != "" {
			role, revision, size, inUse = m.Role, fmt.Sprint(m.Revision), humanize.Bytes(uint64(m.DBSize)), humanize.Bytes(uint64(m.DBSizeInUse))
		}
		port := m.ClientURL[strings.LastIndexByte(m.ClientURL, ':')+1:]
		fmt.Fprintf(columns, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, state, port, role, revision, size, inUse, strings.Join(m.Alarms, ","))
	}
	_ = columns.Flush() // cannot fail: it writes to memory
	lines := strings.Split(text.String(), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, " ")
	}
	clock := "time stands still"
	if s.Held {
		clock = "time is held"
	} else if *s.Speed > 0 {
		clock = fmt.Sprintf("speed %g", *s.Speed)
	}
	return strings.Join(lines, "\n") + "virtual time " + stamp(*s.Time) + ", " + clock
}
