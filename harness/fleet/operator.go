package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// Group tells an Operator which members it can count on. [Fleet] documents the methods.
type Group interface {
	Connected() []*Member
	Leader(ctx context.Context) (*Member, error)
	ClientBesides(avoided *Member) *clientv3.Client
	Wait(ctx context.Context, problem string, condition func() bool) error
}

// Operator maintains a cluster through etcd's API.
type Operator struct {
	Group
	// Retry is how long a change of the members is repeated while the cluster is not ready for one.
	Retry time.Duration
}

// Settle waits until all connected members have applied the entries that any of them has applied.
func (o Operator) Settle(ctx context.Context) error {
	var last uint64
	for _, m := range o.Connected() {
		last = max(last, m.Glance(ctx).Applied)
	}
	lags := func(m *Member) bool { return !m.Blocked() && m.Glance(ctx).Applied < last }
	return o.Wait(ctx, "some members have still not applied the command", func() bool {
		return !slices.ContainsFunc(o.Connected(), lags)
	})
}

// settled returns err, or else the result of Settle.
func (o Operator) settled(ctx context.Context, err error) error {
	if err != nil {
		return err
	}
	return o.Settle(ctx)
}

// Ask waits until a running member describes itself.
func (o Operator) Ask(ctx context.Context, m *Member) (v View, err error) {
	err = o.Wait(ctx, m.Name+" does not answer", func() bool { v = m.Glance(ctx); return v.ID != 0 })
	return v, err
}

// Compact deletes the history before a revision.
func (o Operator) Compact(ctx context.Context, revision int64) error {
	_, err := o.ClientBesides(nil).Compact(ctx, revision, clientv3.WithCompactPhysical())
	return o.settled(ctx, err)
}

// RaiseAlarm raises an alarm for a running member.
func (o Operator) RaiseAlarm(ctx context.Context, m *Member, kind etcdpb.AlarmType) error {
	v, err := o.Ask(ctx, m)
	if err == nil {
		request := &etcdpb.AlarmRequest{Action: etcdpb.AlarmRequest_ACTIVATE, MemberID: v.ID, Alarm: kind}
		_, err = etcdpb.NewMaintenanceClient(o.ClientBesides(nil).ActiveConnection()).Alarm(ctx, request)
	}
	return o.settled(ctx, err)
}

// Disarm lowers all alarms.
func (o Operator) Disarm(ctx context.Context) error {
	_, err := o.ClientBesides(nil).AlarmDisarm(ctx, &clientv3.AlarmMember{})
	return o.settled(ctx, err)
}

// Snapshot passes a snapshot to save. If the member is connected, the snapshot has all acknowledged writes.
func (o Operator) Snapshot(ctx context.Context, m *Member, save func(io.Reader) error) error {
	if err := o.Settle(ctx); err != nil {
		return err
	}
	stream, err := m.Client().Snapshot(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	return save(stream)
}

// Lead transfers leadership to a member, and returns the former leader.
func (o Operator) Lead(ctx context.Context, m *Member) (former *Member, err error) {
	if former, err = o.Leader(ctx); err != nil || former == m {
		return former, err
	}
	v, err := o.Ask(ctx, m)
	if err != nil {
		return nil, err
	}
	if _, err := former.Client().MoveLeader(ctx, v.ID); err != nil {
		return nil, fmt.Errorf("moving leadership from %s to %s: %w", former.Name, m.Name, err)
	}
	return former, o.Wait(ctx, "some members still follow another leader", func() bool {
		return !slices.ContainsFunc(o.Connected(), func(other *Member) bool { return other.Glance(ctx).Leader != v.ID })
	})
}

// Add adds a peer URL to the cluster, and returns the initial cluster for the new member.
func (o Operator) Add(
	ctx context.Context, name, peerURL string, learner bool,
) (initial []config.InitialMember, err error) {
	err = o.retry(ctx, nil, func(client *clientv3.Client) error {
		add := client.MemberAdd
		if learner {
			add = client.MemberAddAsLearner
		}
		response, err := add(ctx, []string{peerURL})
		if err != nil {
			return err
		}
		for _, listed := range response.Members {
			if slices.Contains(listed.PeerURLs, peerURL) {
				listed.Name = name
			}
			initial = append(initial, config.InitialMember{Name: listed.Name, PeerURLs: listed.PeerURLs})
		}
		return nil
	})
	return initial, err
}

// Promote makes a running learner a voter, once it has caught up.
func (o Operator) Promote(ctx context.Context, m *Member) error {
	v, err := o.Ask(ctx, m)
	if err == nil {
		err = o.retry(ctx, m, func(c *clientv3.Client) error { _, err := c.MemberPromote(ctx, v.ID); return err })
	}
	return o.settled(ctx, err)
}

// Remove removes a member, running or stopped, from the cluster.
func (o Operator) Remove(ctx context.Context, m *Member) error {
	return o.retry(ctx, m, func(client *clientv3.Client) error { // m may stop before it confirms its removal
		list, err := client.MemberList(ctx)
		if err == nil {
			_, err = client.MemberRemove(ctx, m.In(list).GetID())
		}
		return err
	})
}

func (o Operator) retry(ctx context.Context, avoided *Member, change func(*clientv3.Client) error) (err error) {
	_ = WaitFor(ctx, o.Retry, "", func() bool { // err has the reason
		err = change(o.ClientBesides(avoided))
		return !errors.Is(err, rpctypes.ErrUnhealthy) && !errors.Is(err, rpctypes.ErrMemberLearnerNotReady)
	})
	return err
}

// Places returns the places of members.
func Places(members []*Member) (places []Place) {
	for _, m := range members {
		places = append(places, m.Place())
	}
	return places
}

// Restore creates the data directories of the founders of a cluster, and returns their revision. It sets those options
// that describe the members.
func Restore(ctx context.Context, o snapshot.RestoreOptions, founders []Place) (revision int64, err error) {
	var initial []config.InitialMember
	for _, p := range founders {
		initial = append(initial, config.InitialMember{Name: NameOf(p.Number), PeerURLs: []string{p.PeerURL}})
	}
	o.InitialCluster = config.FormatInitialCluster(initial)
	for i, p := range founders {
		o.Name, o.DataDir, o.InitialAdvertisePeerURLs = initial[i].Name, p.DataDir, initial[i].PeerURLs
		result, err := snapshot.Restore(ctx, o)
		if err != nil {
			return 0, fmt.Errorf("restoring %s: %w", o.Name, err)
		}
		revision = result.Revision
	}
	return revision, nil
}
