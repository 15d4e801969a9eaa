package command

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
	"github.com/upkeep-kv/upkeep/snapshot/source"
)

func newInspectUsage(a *app) *cobra.Command {
	r := &inspectpb.UsageRequest{}
	var files stopped
	cmd := &cobra.Command{
		Use:   "usage [prefix]",
		Args:  atMost(1),
		Short: "Shows the space used by prefix, and what a compaction would free",
		Long: `Shows the space that keys use, by prefix, largest first. Current values are
listed separately from the history, which a compaction frees. Prefixes end at a
slash. For Kubernetes, keys are grouped by resource, and with --depth 2 also by
namespace. Below that, it shows the clients that wrote the most in the last
hour; see inspect writers.`,
	}
	cmd.Flags().Int32Var(&r.Depth, "depth", 1, "number of name parts after the prefix to group by")
	cmd.Flags().Int64Var(&r.Limit, "limit", 50, "maximum number of prefixes to show")
	files.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.Depth == 0 || r.Limit == 0 {
			return badArgs("--depth and --limit must be at least 1")
		}
		if len(args) == 1 && args[0] != "" {
			r.Key, r.RangeEnd = []byte(args[0]), []byte(clientv3.GetPrefixRangeEnd(args[0]))
		}
		return a.usage(cmd, &files, r)
	}
	return cmd
}

// shownWriters is the number of clients that inspect usage shows.
const shownWriters = 5

// usage shows progress while the space is being added up, and then prints the result. For a running member, it also prints
// the clients that write the most.
func (a *app) usage(cmd *cobra.Command, s *stopped, r *inspectpb.UsageRequest) error {
	begin := func() *progress { return a.startProgress("reading the history", bytesUnit) }
	whole := &inspectpb.UsageResponse{}
	var writers *inspectpb.WritersResponse
	live := func(c inspectpb.InspectClient, ctx context.Context, r *inspectpb.UsageRequest, _ ...grpc.CallOption) (*inspectpb.UsageResponse, error) {
		shown := begin()
		defer shown.end()
		stream, err := c.Usage(ctx, r)
		for err == nil {
			var resp *inspectpb.UsageResponse
			if resp, err = stream.Recv(); err == nil {
				shown.set(resp.ReadBytes, resp.AllBytes)
				whole = resp
			}
		}
		if errors.Is(err, io.EOF) {
			// This call fails if the user lacks the role root, or if the member runs an older version. The writers are
			// then omitted.
			writers, _ = c.Writers(ctx, &inspectpb.WritersRequest{Limit: shownWriters})
			err = nil
		}
		return whole, err
	}
	files := func(f *inspect.Files, ctx context.Context, r *inspectpb.UsageRequest) (*inspectpb.UsageResponse, error) {
		shown := begin()
		defer shown.end()
		return f.Usage(ctx, r, func(part *inspectpb.UsageResponse) error {
			shown.set(part.ReadBytes, part.AllBytes)
			return nil
		})
	}
	return inspectEither(a, cmd, s, r, live, files, func(p *printer.Inspect, resp *inspectpb.UsageResponse) error {
		if len(r.Key) > 0 && resp.Total.GetWrites() == 0 {
			isSource := source.KindOf(string(r.Key)) != source.Repository
			return p.NoUsage(resp, r.Key, isSource && s.dataDir == "")
		}
		return p.Usage(resp, writers)
	})
}
