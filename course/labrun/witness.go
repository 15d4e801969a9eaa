package labrun

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A lab uses the methods in this file to find out what the learner has done to the cluster.

const (
	// mostSearched is the number of revisions in which Effect looks for a change.
	mostSearched  = 50
	searchTimeout = 10 * time.Second
)

// LastRevision returns the highest revision of the members, or 0 if none answers.
func (r *Runner) LastRevision(ctx context.Context) int64 { return r.variables().newest(ctx).Revision }

// IsIntact reports whether all members are connected, and have a leader.
func (r *Runner) IsIntact(ctx context.Context) bool {
	status, err := r.Cluster.Status(ctx)
	return err == nil && !slices.ContainsFunc(status.Members, func(m verbs.MemberStatus) bool {
		return m.Cut || m.Role == "" || m.Role == "no leader"
	})
}

// Effect looks for the effect of a put, a delete, a compaction, or a command that starts, ends or cuts off a member. A
// put or a delete counts only after the revision since.
func (r *Runner) Effect(ctx context.Context, words []string, since int64) lab.Evidence {
	if lab.IsVerb(words[0]) {
		return lab.Evidence{Done: r.memberShows(ctx, words)}
	}
	args := slices.DeleteFunc(slices.Clone(words[1:]), func(word string) bool {
		return strings.HasPrefix(word, "--endpoints=") || word == "--physical"
	})
	lengths := map[string]int{"put": 3, "del": 2, "compact": 2} // other flags, such as --lease, change the effect
	if !slices.Contains(lab.Programs, words[0]) || len(args) == 0 || len(args) != lengths[args[0]] {
		return lab.Evidence{}
	}
	newest := r.variables().newest(ctx)
	member, err := r.variables().member(newest.Number)
	if err != nil || newest.Revision == 0 {
		return lab.Evidence{}
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	// Without a connection, no effect is visible.
	seen, _ := call(member, func(conn *grpc.ClientConn) (lab.Evidence, error) {
		key := keyReader(func(at int64) (*pb.RangeResponse, error) {
			request := &pb.RangeRequest{Key: []byte(args[1]), Revision: at, Serializable: true}
			return pb.NewKVClient(conn).Range(ctx, request)
		})
		if args[0] == "compact" {
			at, _ := strconv.ParseInt(args[1], 10, 64) // 0 is never compacted
			return lab.Evidence{Done: key.isCompacted(at - 1), Exceeded: key.isCompacted(at)}, nil
		}
		for at := max(since, 1) + 1; at <= min(newest.Revision, since+mostSearched); at++ {
			if args[0] == "put" && key.wasPutAt(at, args[2]) || args[0] == "del" && key.wasDeletedAt(at) {
				return lab.Evidence{Done: true, Revision: at}, nil
			}
		}
		return lab.Evidence{}, nil
	})
	return seen
}

// keyReader reads one key at a revision.
type keyReader func(revision int64) (*pb.RangeResponse, error)

func (read keyReader) wasPutAt(revision int64, value string) bool {
	got, err := read(revision)
	return err == nil && len(got.Kvs) == 1 && got.Kvs[0].ModRevision == revision && string(got.Kvs[0].Value) == value
}

func (read keyReader) wasDeletedAt(revision int64) bool {
	before, errBefore := read(revision - 1)
	after, errAfter := read(revision)
	return errBefore == nil && errAfter == nil && before.Count > after.Count
}

// isCompacted reports whether a compaction has made a revision unreadable.
func (read keyReader) isCompacted(revision int64) bool {
	_, err := read(revision)
	return rpctypes.Error(err) == rpctypes.ErrCompacted
}

// memberShows reports whether a member is in the state to which a command of package verbs leads.
func (r *Runner) memberShows(ctx context.Context, words []string) bool {
	command, flags, err := lab.ParseVerb(words)
	if err != nil || len(flags) > 0 || command.Member <= 0 {
		return false
	}
	status, _ := r.Cluster.Status(ctx) // as above
	return slices.ContainsFunc(status.Members, func(m verbs.MemberStatus) bool {
		ended := m.State == "exited"
		shown := map[string]bool{"kill": ended, "stop": ended, "start": m.Role != "", "cut": m.Cut, "join": !m.Cut}
		return m.Number == command.Member && shown[command.Verb]
	})
}
