package simulation

import (
	"cmp"
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// changeSettings sets a random retention and quota in the policy. A fault may be active, so this may fail, or take
// effect later. Sometimes, it then checks that all members follow the same values.
func (r *run) changeSettings(m *cluster.Member) {
	r.t.Helper()
	// Watchers rely on the retention of the run. In a run without one, the leader only takes samples.
	least := int64(cmp.Or(r.pace.retention, 1000*time.Hour))
	retention := oneOf(r.rng, nil, new(int64(0)), new(least), new(least*3/2))
	bytes := oneOf[int64](r.rng, 0, 1<<10, 1<<30, quota.DefaultBytes+1<<20)
	err := r.changePolicy(m, func(p *schedulepb.Policy) { p.Retention, p.Quota = retention, bytes })
	r.note("change the retention, and set a quota of %d, through %s: %v", bytes, m.Name, err)
	if r.hasty != nil || r.decay != nil || r.rng.IntN(4) > 0 {
		return
	}
	r.quiet()
	r.c.Wait("all members to follow the policy", func() bool {
		first := r.up()[0]
		want := max(quota.DefaultBytes, first.Maintenance().Policy.GetQuota())
		for _, m := range r.up() {
			if f := m.Server().Figures(); f.Quota != want || f.Retention != first.Server().Figures().Retention {
				return false
			}
		}
		return true
	})
}

// changePolicy changes the policy through a member, and keeps its other parts.
func (r *run) changePolicy(m *cluster.Member, change func(*schedulepb.Policy)) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	client := m.UpkeepClient()
	now, err := client.GetPolicy(ctx, &upkeeppb.GetPolicyRequest{})
	if err != nil {
		return err
	}
	policy := cmp.Or(now.Set, &schedulepb.Policy{})
	change(policy)
	_, err = client.SetPolicy(ctx, &upkeeppb.SetPolicyRequest{Policy: policy})
	return err
}

// setQuotaOfPolicy sets the quota while there is no fault.
func (r *run) setQuotaOfPolicy(m *cluster.Member, bytes int64) {
	r.t.Helper()
	for attempt := 0; m.Maintenance().Policy.GetQuota() != bytes; attempt++ {
		err := r.changePolicy(m, func(p *schedulepb.Policy) { p.Quota = bytes })
		if r.note("set a quota of %d through %s: %v", bytes, m.Name, err); attempt == 10 {
			r.t.Fatalf("the quota of the policy does not become %d: %v", bytes, err)
		}
		time.Sleep(r.pace.heartbeat)
	}
}

// mayRaiseQuota sometimes ends the alarm of a member without a restart.
func (r *run) mayRaiseQuota(m *cluster.Member) {
	r.t.Helper()
	if r.rng.IntN(2) == 0 {
		return
	}
	r.setQuotaOfPolicy(m, 1<<30)
	r.load.Rest(false)
	r.quiet()
	r.c.WaitRevision(m.Server().Revision() + 3)
	if alarms := r.c.Alarms(); len(alarms) > 0 {
		r.t.Fatalf("the policy has raised the quota, but the alarms are %v", alarms)
	}
}
