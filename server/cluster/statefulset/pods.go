package statefulset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// askPatience is how long a member that stops tries to learn from the API server whether its pod is surplus.
const askPatience = 10 * time.Second

// ListMachines takes the list of machines in cfg from the StatefulSet of this pod. It keeps the list up to date until stop is called.
func ListMachines(ctx context.Context, cfg *config.Config, dial Dial, logger *zap.Logger) (set *Set, stop func(), err error) {
	service, err := cfg.Machines()
	if err != nil {
		return nil, nil, err
	}
	if set, err = Open(cfg.JoinStatefulSet, service[0], dial, logger); err != nil {
		return nil, nil, err
	}
	cfg.ListMachines = set.Machines
	_, _ = set.Ask(ctx) // it logs the error, and a member with data starts anyway
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() { set.Follow(ctx) })
	return set, func() { cancel(); following.Wait(); set.Close() }, nil
}

// Pods removes the members whose pods no longer belong to the StatefulSet. They count as removed by the cluster, so they join again if the
// StatefulSet grows.
type Pods struct {
	Set     *Set // nil without --join-statefulset
	Members reconfig.Changer
	Logger  *zap.Logger
	Leaving atomic.Bool // set before this member removes itself
}

// Follow keeps the number of replicas up to date. While this member leads, it removes the surplus members that have ended without leaving.
// While there is no leader, a rolling update may be waiting for pods that cannot start.
func (p *Pods) Follow(ctx context.Context) {
	if p.Set == nil {
		return
	}
	defer p.Set.Close()
	for {
		// Read the members first. Otherwise, a pod could join in between, and seem surplus according to the earlier number.
		members := p.Members.Self.Cluster.Members()
		switch replicas, err := p.Set.Ask(ctx); {
		case err != nil: // Ask logs it
		case p.Members.Self.Node.IsLeader():
			_ = p.dropEnded(ctx, p.Set.Surplus(members, replicas)) // the next round tries again
		case p.Members.Self.Node.Lead() == 0:
			p.Set.UnblockRollout(ctx)
		}
		if routine.Sleep(ctx, Interval) != nil {
			return
		}
	}
}

// dropEnded removes the given members, except for those that answer.
func (p *Pods) dropEnded(ctx context.Context, surplus []membership.Member) error {
	for _, m := range surplus {
		if m.ID == p.Members.Self.ID || !p.Members.Self.Transport.ActiveSince(m.ID).IsZero() {
			continue
		}
		if err := p.Members.Drop(ctx, m.ID); err != nil {
			return err
		}
		p.Logger.Info("removed a member whose pod no longer belongs to the StatefulSet", zap.String("name", m.Name),
			zap.String("member-id", identity.Hex(m.ID)))
	}
	return nil
}

// Leave is called before this member stops. It removes the member from the cluster if its pod is surplus.
// It gives up once isStopping returns true.
//
// Several pods may be stopped at the same time. They leave one after the other, beginning with the highest number. Otherwise, each of them would
// count on the others for the majority that has to remain. Surplus members that have already ended go first, for the same reason. A pod keeps
// voting until it has been removed, and Kubernetes kills it if that takes longer than the grace period.
func (p *Pods) Leave(isStopping func() bool) {
	if p.Set == nil || isStopping() {
		return
	}
	defer p.Set.Close()
	p.askOnceMore()
	for began, warned := time.Now(), false; !isStopping(); time.Sleep(proposal.RetryInterval) { // it stops if another member removes it
		replicas, _ := p.Set.Replicas() // 0 if it is unknown; Follow keeps it up to date
		surplus := p.Set.Surplus(p.Members.Self.Cluster.Members(), replicas)
		if !slices.ContainsFunc(surplus, func(m membership.Member) bool { return m.ID == p.Members.Self.ID }) {
			return
		}
		if !p.Leaving.Swap(true) {
			p.Logger.Info("leaving the cluster, because the StatefulSet has become smaller", zap.Int("replicas", replicas))
		}
		ctx := context.Background() // each proposal has a timeout
		err := p.dropEnded(ctx, surplus)
		switch {
		case err != nil:
		case surplus[0].ID != p.Members.Self.ID:
			err = fmt.Errorf("%s has to leave first", surplus[0].Name)
		default:
			err = p.Members.Drop(ctx, p.Members.Self.ID)
		}
		if err == nil {
			return
		}
		if !warned && time.Since(began) > askPatience {
			warned = true
			p.Logger.Warn("cannot leave the cluster yet. If this pod is killed first, and the others then lack a majority, scale the StatefulSet "+
				"up again", zap.Error(err))
		}
	}
}

// askOnceMore updates the number of replicas, which may have changed a moment ago.
func (p *Pods) askOnceMore() {
	ctx, cancel := context.WithTimeout(context.Background(), askPatience)
	defer cancel()
	for {
		_, err := p.Set.Ask(ctx)
		if err == nil || errors.Is(err, ErrRefused) || routine.Sleep(ctx, proposal.RetryInterval) != nil {
			return
		}
	}
}

// WarnOfPasswords is called if the member has no --users-file. A rollback of the chart can remove this flag, and Helm prints no notes then.
func (p *Pods) WarnOfPasswords(required bool) {
	if p.Set != nil && required {
		p.Logger.Warn("clients still need passwords, although this pod has no --users-file. Set auth.rbac.create in the chart, or turn " +
			"authentication off with `upkeepctl --user root auth disable`")
	}
}

// WantedVoters returns the number of voters that the StatefulSet requires. p.Set must not be nil.
func (p *Pods) WantedVoters() int {
	return p.Set.Voters(p.Members.Self.Cluster.Members())
}
