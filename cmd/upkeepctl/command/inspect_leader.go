package command

import (
	"context"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// connectLeader returns a client for the member to inspect. If there are several endpoints, it chooses the leader,
// because the state of the other members may be old. If there is no leader, it chooses the member that has applied the
// most entries.
func (a *app) connectLeader(cmd *cobra.Command) (*clientv3.Client, error) {
	a.quiet = true
	client, _, err := a.connect(cmd)
	if err != nil || len(client.Endpoints()) == 1 {
		return client, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.opts.dialTimeout)
	defer cancel()
	best := leaderAt(ctx, client)
	if best == "" {
		return client, nil // the call will explain why no member answers
	}
	closeClient(client)
	return a.clientFor([]string{best})
}

// leaderAt returns the endpoint of the leader, without waiting for the answers of other members. If there is no leader,
// it returns the endpoint of the member that has applied the most entries, or "" if no member answers.
func leaderAt(ctx context.Context, client *clientv3.Client) (best string) {
	type answer struct {
		endpoint string
		status   *clientv3.StatusResponse
	}
	all := client.Endpoints()
	answers := make(chan answer, len(all))
	for _, endpoint := range all {
		go func() {
			status, err := client.Status(ctx, endpoint)
			if err != nil {
				status = nil
			}
			answers <- answer{endpoint, status}
		}()
	}
	applied := uint64(0)
	for range all {
		got := <-answers
		switch {
		case got.status == nil:
		case got.status.Leader == got.status.Header.GetMemberId():
			return got.endpoint
		case best == "" || got.status.RaftAppliedIndex > applied:
			best, applied = got.endpoint, got.status.RaftAppliedIndex
		}
	}
	return best
}
