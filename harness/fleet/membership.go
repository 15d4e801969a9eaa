package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
)

// Add adds a member with the next number to the cluster. The caller starts it.
func (f *Fleet) Add(ctx context.Context, learner bool) (*Member, error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return nil, err
	}
	number, grown := f.LastNumber+1, 1 // etcd adds a learner only if it could also add a voter
	if learner && !f.LikeEtcd(ctx, leader) {
		grown = 0
	}
	added, err := f.Runner.Add(number, func(peerURL string) (initial []config.InitialMember, err error) {
		err = f.change(ctx, grown, nil, func(o Operator) error {
			initial, err = o.Add(ctx, NameOf(number), peerURL, learner)
			return err
		})
		return initial, err
	})
	if err != nil {
		return nil, err
	}
	defer f.applyCuts()
	return f.Adopt(added)
}

// Promote makes a learner a voter.
func (f *Fleet) Promote(ctx context.Context, m *Member) error {
	return f.change(ctx, 0, nil, func(o Operator) error { return o.Promote(ctx, m) })
}

// Remove removes a member from the cluster, and ends it.
func (f *Fleet) Remove(ctx context.Context, m *Member) error {
	if err := f.change(ctx, 0, m, func(o Operator) error { return o.Remove(ctx, m) }); err != nil {
		return err
	}
	f.drop(m)
	// If m leads, the others should learn the change from it. But a member that lags is no reason to keep m.
	_ = f.Operator().Settle(ctx)
	return m.Kill()
}

// ForgetRemoved ends the members that another program has removed from the cluster.
func (f *Fleet) ForgetRemoved(ctx context.Context) error {
	list, err := f.Client().MemberList(ctx)
	if err != nil {
		return err
	}
	for _, m := range f.All() {
		if m.In(list) == nil {
			f.drop(m)
			err = errors.Join(err, m.Kill())
		}
	}
	return err
}

func (f *Fleet) drop(m *Member) {
	m.discarded.Store(true)
	f.current.Store(new(slices.DeleteFunc(f.All(), func(other *Member) bool { return other == m })))
}

// change makes a change of the membership. The change adds grown voters, or removes the
// member leaving, which may be nil.
//
// A cluster refuses a change unless the connected voters are a majority afterwards. Voters count only some seconds
// after they have connected, so waiting can help, but not if too many are missing.
func (f *Fleet) change(ctx context.Context, grown int, leaving *Member, do func(Operator) error) error {
	if _, err := f.Leader(ctx); err != nil {
		return err
	}
	staying := slices.DeleteFunc(f.voters(ctx), func(m *Member) bool { return m == leaving })
	absent := len(f.missing(staying))
	hopeless := absent > 0 && len(staying)-absent <= (len(staying)+grown)/2
	o := f.Operator()
	if !hopeless {
		o.Retry = LongestChange / 2
	}
	err := do(o)
	if missing := f.missing(f.All()); err != nil && len(missing) > 0 {
		return fmt.Errorf("%w: %s", err, strings.Join(missing, ", "))
	}
	return err
}

// In returns the entry of the member in a list of members, or nil.
func (m *Member) In(list *clientv3.MemberListResponse) *etcdpb.Member {
	for _, entry := range list.Members {
		if slices.Contains(entry.PeerURLs, m.Place().PeerURL) {
			return entry
		}
	}
	return nil
}
