package command

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

func newInspectKey(a *app) *cobra.Command {
	r := &keyQuestion{KeyRequest: &inspectpb.KeyRequest{}}
	var prefix bool
	var files stopped
	cmd := &cobra.Command{
		Use:   "key <key>",
		Args:  oneArgument,
		Short: "Shows a key's history, and the effect of a compaction on it",
		Long: `Shows the history of a key: the remaining changes with their revisions,
versions, leases, values and times, and the lowest revision at which a
compaction would remove each change. With --compact-at, it shows the effect of a
compaction at that revision or time.

With --prefix, it lists the revisions that have changed keys with this prefix,
newest first, for "diff" and "undo". This also works with etcd.`,
	}
	cmd.Flags().Var(&r.compactAt, "compact-at", "show which changes a compaction at this revision or time would keep")
	cmd.Flags().Int64Var(&r.Limit, "limit", 0, "number of latest changes to show (default: 1000, or 20 with --prefix)")
	cmd.Flags().BoolVar(&prefix, "prefix", false, "list the revisions that have changed keys with this prefix")
	cmd.MarkFlagsMutuallyExclusive("prefix", "compact-at")
	files.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if p := r.compactAt; p.text != "" && !p.isTime && p.revision < 1 {
			return badArgs("--compact-at %d: revisions start at 1", p.revision)
		}
		if prefix {
			return a.inspectPrefix(cmd, &files, args[0], r.Limit)
		}
		r.Key = []byte(args[0])
		write := func(out *printer.Inspect, resp keyAnswer) error {
			compactAt := resp.compactAt
			switch revisions := resp.Revisions; {
			case compactAt > revisions.Current:
				return badArgs("--compact-at %d: the store is only at revision %d", compactAt, revisions.Current)
			case compactAt > 0 && compactAt <= revisions.Compacted:
				return badArgs("--compact-at %d: the store is already compacted at %d", compactAt, revisions.Compacted)
			}
			return out.Key(args[0], resp.KeyResponse, compactAt, resp.isPrefix)
		}
		return inspectEither(a, cmd, &files, r, keyOfMember, keyOfFiles, write)
	}
	return cmd
}

// keyQuestion asks for the history of a key, and for the revision of a point.
type keyQuestion struct {
	*inspectpb.KeyRequest
	compactAt point
}

// keyAnswer is the history of a key. If it is empty, isPrefix reports whether longer keys have one.
type keyAnswer struct {
	*inspectpb.KeyResponse
	isPrefix  bool
	compactAt int64
}

func keyOfMember(
	member inspectpb.InspectClient, ctx context.Context, r *keyQuestion, options ...grpc.CallOption,
) (answer keyAnswer, err error) {
	var known timetable
	if r.compactAt.isTime {
		if known, err = timesOfMember(member.Times(ctx, &inspectpb.TimesRequest{}, options...)); err != nil {
			return answer, err
		}
	}
	if answer.compactAt, err = known.revisionAt(r.compactAt); err != nil {
		return answer, err
	}
	if answer.KeyResponse, err = member.Key(ctx, r.KeyRequest, options...); err == nil && len(answer.Changes) == 0 {
		longer, _ := member.History(ctx, longerKeys(r.Key), options...) // the user may not be allowed to read them
		answer.isPrefix = len(longer.GetKeys()) > 0
	}
	return answer, err
}

func keyOfFiles(files *inspect.Files, ctx context.Context, r *keyQuestion) (answer keyAnswer, err error) {
	if answer.compactAt, err = timesOfFile(files.Times()).revisionAt(r.compactAt); err != nil {
		return answer, err
	}
	if answer.KeyResponse, err = files.Key(ctx, r.KeyRequest); err != nil || len(answer.Changes) > 0 {
		return answer, err
	}
	longer, err := files.History(ctx, longerKeys(r.Key))
	answer.isPrefix = len(longer.GetKeys()) > 0
	return answer, err
}

// longerKeys asks for one change of one key with a prefix.
func longerKeys(prefix []byte) *inspectpb.HistoryRequest {
	return &inspectpb.HistoryRequest{
		Key: prefix, RangeEnd: keyrange.PrefixEnd(prefix), KeyLimit: 1, ChangeLimit: 1, ValueLimit: -1,
	}
}
