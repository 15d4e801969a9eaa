package virtual

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/statustable"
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
	row.Role = statustable.Role(s.ID(), s.Leader(), figures.IsLearner)
	for _, a := range s.Alarms() {
		if kind := a.Alarm.String(); !slices.Contains(row.Alarms, kind) {
			row.Alarms = append(row.Alarms, kind)
		}
	}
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
	clock := "time stands still"
	if s.Held {
		clock = "time is held"
	} else if *s.Speed > 0 {
		clock = fmt.Sprintf("speed %g", *s.Speed)
	}
	return statustable.Format(rows) + "\nvirtual time " + stamp(*s.Time) + ", " + clock
}
