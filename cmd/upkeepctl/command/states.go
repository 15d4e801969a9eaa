package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/keyspace"
	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/snapshot/source"
)

// states opens the arguments of diff and export. It must be closed.
type states struct {
	*app
	prefix string
	from   string // the source that has the points, or "" for the cluster
	lock   snapshot.FileOptions

	client  *clientv3.Client // nil while only files are open
	history *storedHistory   // of from
	known   timetable        // loaded once, so that all times ago count from the same moment
	closers []func()
}

func (s *states) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.from, "from", "", "source in which to look up revisions and times, instead of the cluster")
	lockTimeout(cmd, &s.lock)
}

func (s *states) close() {
	for _, closeOne := range slices.Backward(s.closers) {
		closeOne()
	}
}

// state is a source or a point. The zero value is the present of the cluster.
type state struct {
	source string
	point  point
}

var digits = lazyregexp.New(`^\d+$`)

// namesSource reports whether an argument is a source. A number is a revision, even if a file has this name.
func namesSource(text string) bool {
	_, err := os.Stat(text)
	exists := text == source.Stdin || strings.Contains(text, "://") || !errors.Is(err, fs.ErrNotExist)
	return exists && !digits.MatchString(text)
}

func parseState(text string) (state, error) {
	if namesSource(text) {
		return state{source: text}, nil
	}
	p, err := parsePoint(text)
	switch {
	case errors.Is(err, errNoPoint):
		err = fmt.Errorf("%q is neither a revision, nor a time such as 10m, nor a file or a directory", text)
	case err != nil:
		err = fmt.Errorf("%q %w", text, err)
	case !p.isTime && p.revision < 1:
		err = fmt.Errorf("there is no revision %d; a new store is at revision 1", p.revision)
	}
	return state{point: p}, err
}

// open returns the keys of n states. Those without an argument are the present.
func (s *states) open(cmd *cobra.Command, args []string, n int) (cursors []keyspace.Cursor, err error) {
	wanted, points := make([]state, n), make([]point, n)
	for i, text := range args {
		if wanted[i], err = parseState(text); err != nil {
			return nil, err
		}
		points[i] = wanted[i].point
	}
	if err := s.prepare(cmd, points...); err != nil {
		return nil, err
	}
	for _, w := range wanted {
		keys, err := s.openState(cmd, w)
		if err != nil {
			return nil, err
		}
		cursors = append(cursors, keys)
	}
	return cursors, nil
}

// openPair returns the keys of two states, or those before and after an interval.
func (s *states) openPair(cmd *cobra.Command, args []string) (from, to keyspace.Cursor, err error) {
	isInterval := strings.Contains(args[0], "..") && !strings.ContainsAny(args[0], `/\`) && !namesSource(args[0])
	if !isInterval {
		both, err := s.open(cmd, args, 2)
		if err != nil {
			return nil, nil, err
		}
		return both[0], both[1], nil
	}
	if len(args) > 1 {
		return nil, nil, fmt.Errorf("the range %s takes no second argument", args[0])
	}
	i, err := parseInterval(args[0])
	if err == nil {
		err = s.prepare(cmd, i.first, i.last)
	}
	if err != nil {
		return nil, nil, err
	}
	first, last, err := s.known.revisionsOf(i)
	if err != nil {
		return nil, nil, err
	}
	if from, err = s.openRevision(cmd, first-1); err != nil {
		return nil, nil, err
	}
	to, err = s.openRevision(cmd, max(last, first-1))
	return from, to, err
}

// prepare opens the source in --from, and loads the times if a point needs them.
func (s *states) prepare(cmd *cobra.Command, points ...point) (err error) {
	switch {
	case !cmd.Flags().Changed("from"):
	case s.from == "":
		return errors.New("--from must not be empty")
	case !slices.ContainsFunc(points, func(p point) bool { return p.text != "" }):
		return errors.New("--from needs a revision or a time; for the newest state of a source, name it without --from")
	default:
		s.history = &storedHistory{app: s.app, request: s.request(s.from)}
		s.closers = append(s.closers, s.history.close)
	}
	switch {
	case !slices.ContainsFunc(points, func(p point) bool { return p.isTime }):
	case s.history != nil:
		s.known, err = s.history.timetable(cmd.Context())
	default:
		if err = s.connectOnce(cmd); err == nil {
			s.known, err = s.timesFor(cmd.Context(), s.client, points...)
		}
	}
	return err
}

func (s *states) request(name string) sourceRequest {
	return sourceRequest{name: name, lock: s.lock, accept: source.Unhashed}
}

func (s *states) connectOnce(cmd *cobra.Command) (err error) {
	if s.client != nil {
		return nil
	}
	if s.client, err = s.connectQuietly(cmd); err == nil {
		s.closers = append(s.closers, func() { closeClient(s.client) })
	}
	return err
}

func (s *states) openState(cmd *cobra.Command, wanted state) (keyspace.Cursor, error) {
	ctx := cmd.Context()
	switch {
	case wanted.source != "":
		file, err := s.openStored(ctx, s.request(wanted.source))
		if err != nil {
			return nil, err
		}
		s.closers = append(s.closers, file.close)
		return file.at(ctx, s.prefix, keyspace.Present)
	case wanted.point.text == "":
		return s.openCluster(cmd, keyspace.Present)
	}
	revision, err := s.known.revisionAt(wanted.point)
	switch {
	case err == nil:
		return s.openRevision(cmd, revision)
	case s.history != nil && source.KindOf(s.from) == source.Repository:
		return s.openSampled(ctx, wanted.point.moment(s.known.now))
	}
	return nil, err
}

// openSampled returns the keys that a restore of a time would give. Backups have samples even where they lack times.
func (s *states) openSampled(ctx context.Context, at time.Time) (keyspace.Cursor, error) {
	file, err := s.history.open(ctx, backup.Target{At: at})
	if err != nil {
		return nil, err
	}
	plan := file.source.Plan
	fmt.Fprintf(s.err, "Note: the last sample before %s is revision %d, which was current at %s.\n",
		times.Text(at.Unix()), plan.Revision, times.Text(plan.Known.Unix()))
	return file.at(ctx, s.prefix, keyspace.Present)
}

func (s *states) openRevision(cmd *cobra.Command, revision int64) (keyspace.Cursor, error) {
	if s.history != nil {
		return s.history.At(cmd.Context(), s.prefix, revision)
	}
	return s.openCluster(cmd, revision)
}

func (s *states) openCluster(cmd *cobra.Command, revision int64) (keyspace.Cursor, error) {
	if err := s.connectOnce(cmd); err != nil {
		return nil, err
	}
	kv := keyspace.Bounded(s.client, s.opts.commandTimeout)
	keys, err := keyspace.FromCluster(cmd.Context(), kv, s.prefix, revision)
	switch {
	case errors.Is(err, rpctypes.ErrCompacted):
		return nil, fmt.Errorf("revision %d has been compacted; use a later one, or add --from with a snapshot or a "+
			"repository of backups that has it", revision)
	case errors.Is(err, rpctypes.ErrFutureRev):
		return nil, fmt.Errorf("the store has not reached revision %d", revision)
	}
	return keys, withPrefixAdvice(err)
}
