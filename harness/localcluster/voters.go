//go:build !js

package localcluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// changeVoters executes a command that may change the number of voters, and changes the wanted number likewise.
// Otherwise, a cluster that forms by itself would soon undo the command.
func (p *processes) changeVoters(ctx context.Context, command verbs.Command) (said string, err error) {
	var before, after int
	unknown := p.withMember(ctx, countVoters(&before))
	if said, err = p.engine.Do(ctx, command); err != nil || unknown != nil {
		return said, err
	}
	err = p.withMember(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		if err := countVoters(&after)(ctx, conn); err != nil || after == before {
			return err
		}
		client := upkeeppb.NewUpkeepClient(conn)
		now, err := client.GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
		if err != nil || now.Set.GetMembers().GetVoters() == 0 {
			return err
		}
		now.Set.Members.Voters = max(1, now.Set.Members.Voters+int32(after-before))
		_, err = client.SetPolicy(ctx, &upkeeppb.SetPolicyRequest{Policy: now.Set})
		return err
	})
	if err != nil {
		return "", fmt.Errorf("%s, but the wanted number of voters was not changed: %w", said, err)
	}
	return said, nil
}

func countVoters(count *int) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		list, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
		*count = len(slices.DeleteFunc(list.GetMembers(), (*pb.Member).GetIsLearner))
		return err
	}
}

// withMember calls f with a connection to a member that serves clients and is not cut off from others.
func (p *processes) withMember(ctx context.Context, f func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	members, err := p.Members(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		if m.State == serving.String() && (!m.Cut || len(members) == 1) {
			address := reachable(p.config.Spec(m.Number).servedAddress())
			conn, err := dial(address, p.config.Engine.ClientTLS, p.driver.AsRoot()...)
			if err != nil {
				return err
			}
			defer conn.Close()
			return f(ctx, conn)
		}
	}
	return verbs.Conflict("no member is serving clients")
}
