//go:build !js

package localcluster

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// setRemoved records whether later runs leave out a member.
func (p *processes) setRemoved(number int, removed bool) {
	if slices.Contains(p.Plan().Removed, number) == removed {
		return
	}
	err := p.revise(func(plan *Plan) {
		plan.Removed = slices.DeleteFunc(slices.Clone(plan.Removed), func(n int) bool { return n == number })
		if removed && number <= plan.Members {
			plan.Removed = append(plan.Removed, number)
		}
	})
	if err != nil {
		p.say("the list of members was not saved for the next run: %v", err)
	}
}

// recordDropped records the members that a command has removed.
func (p *processes) recordDropped(before []Member) {
	for _, m := range before {
		if !slices.Contains(p.List(), m) {
			p.setRemoved(m.Number, true)
		}
	}
}

// noticeRemovals records the members that have exited, and that a client has removed.
func (p *processes) noticeRemovals(ctx context.Context, timeout time.Duration) {
	if p.config.Save == nil {
		return
	}
	gone := slices.DeleteFunc(p.List(), func(m Member) bool { return p.find(m.Number).pid.Load() != 0 })
	if len(gone) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = p.withMember(ctx, func(ctx context.Context, conn *grpc.ClientConn) error { // if it fails, the next run asks again
		list, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		for _, m := range gone {
			same := func(listed *pb.Member) bool {
				return listed.Name == m.Name || slices.Contains(listed.PeerURLs, m.PeerURL)
			}
			if err == nil {
				p.setRemoved(m.Number, !slices.ContainsFunc(list.Members, same))
			}
		}
		return err
	})
}
