package command

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/snapshot/source"
)

// point returns the time in --at, or the zero value.
func (r *restoreFlags) point() (point, error) {
	switch {
	case r.at == "":
		return point{}, nil
	case r.given.ToRevision != 0:
		return point{}, badArgs("--at and --to-revision cannot be used together")
	}
	at, err := parsePoint(r.at)
	if err != nil || !at.isTime {
		_, err = parseMoment(r.at, time.Local) // its error mentions no revision
		return at, badArgs("--at %q %w", r.at, err)
	}
	return at, nil
}

// moment returns the time in --at by the clock of this machine, or the zero time.
func (r *restoreFlags) moment(a *app) (time.Time, error) {
	p, err := r.point()
	if err != nil || !p.isTime {
		return time.Time{}, err
	}
	at := p.moment(time.Now().UTC().Truncate(time.Second))
	text := at.Format(time.RFC3339)
	if p.isAgo() && r.memberCount() > 1 {
		return at, badArgs("--at %s would give each member other data; use --at %s for all", r.at, text)
	}
	if r.at != text {
		fmt.Fprintf(a.err, "--at %q means %s\n", r.at, text)
	}
	return at, nil
}

// memberCount returns the number of names in --initial-cluster.
func (r *restoreFlags) memberCount() int {
	names := map[string]bool{}
	for pair := range strings.SplitSeq(r.given.InitialCluster, ",") {
		name, _, _ := strings.Cut(pair, "=")
		names[name] = true
	}
	return len(names)
}

// revisionIn returns the revision to which a restore must cut a source, or 0 for none. A repository needs no revision
// for a time, because its plan has one.
func (a *app) revisionIn(ctx context.Context, from *source.Source, r sourceRequest) (int64, error) {
	at := r.target.At
	if at.IsZero() || from.Plan != nil {
		return r.target.Revision, nil
	}
	table, err := from.Times(ctx)
	if err != nil {
		return 0, r.explain(err)
	}
	revision, err := timesOfFile(table).before(at)
	if err != nil {
		return 0, r.explain(err)
	}
	a.noteRevision(revision, at)
	return revision, nil
}

func (a *app) noteRevision(revision int64, at time.Time) {
	fmt.Fprintf(a.err, "Revision %d was current at %s.\n", revision, times.Text(at.Unix()))
}
