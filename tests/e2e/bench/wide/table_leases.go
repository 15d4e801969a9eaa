package wide

import (
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

var leaseCalls = []operation{
	{"lease grant", small | three | leases | durable, func(t *trial) {
		r := must(t.timed.LeaseGrant(t.ctx, &pb.LeaseGrantRequest{TTL: leaseSeconds}))
		want(r.TTL, leaseSeconds)
		t.revoke(r.ID)
	}},
	{"lease revoke", small | three | leases | durable, func(t *trial) { t.revokeWith(1) }},
	{"lease revoke with 1,000 keys", small | large | durable, func(t *trial) { t.revokeWith(1000) }},
	{"lease keep-alive", small | three | roles | leases, func(t *trial) {
		stream := must(t.timed.LeaseKeepAlive(t.ctx))
		check(stream.Send(&pb.LeaseKeepAliveRequest{ID: t.someLease()}))
		want(must(stream.Recv()).TTL, leaseSeconds)
	}},
	{"lease keep-alive, 100 at once", three | leases | notOverHTTP, func(t *trial) {
		stream := must(t.timed.LeaseKeepAlive(t.ctx))
		for range 100 {
			t.serial++
			check(stream.Send(&pb.LeaseKeepAliveRequest{ID: t.someLease()}))
		}
		for range 100 {
			want(must(stream.Recv()).TTL, leaseSeconds)
		}
	}},
	{"lease time to live", small | three | leases, func(t *trial) {
		r := must(t.timed.LeaseTimeToLive(t.ctx, &pb.LeaseTimeToLiveRequest{ID: t.someLease()}))
		want(r.GrantedTTL, leaseSeconds)
	}},
	{"lease keys", small | leases, func(t *trial) {
		r := must(t.timed.LeaseTimeToLive(t.ctx, &pb.LeaseTimeToLiveRequest{ID: bigLease, Keys: true}))
		want(len(r.Keys), t.keysOfBigLease)
	}},
	{"lease list", small | leases, func(t *trial) {
		want(len(must(t.timed.LeaseLeases(t.ctx, &pb.LeaseLeasesRequest{})).Leases), t.leaseCount)
	}},
}

func (t *trial) revokeWith(keys int) {
	lease := t.grant()
	prefix := t.fill(keys, lease)
	must(t.timed.LeaseRevoke(t.ctx, &pb.LeaseRevokeRequest{ID: lease}))
	want(t.count(prefix), 0)
}

var lockCalls = []operation{
	{"lock", small | large | three | durable, func(t *trial) {
		name := t.fresh()
		held := must(t.timed.Lock(t.ctx, &v3lockpb.LockRequest{Name: name, Lease: t.someLease()}))
		wantText(string(held.Key), string(name))
	}},
	{"unlock", small | large | three | durable, func(t *trial) {
		name := t.fresh()
		held := must(t.plain.Lock(t.ctx, &v3lockpb.LockRequest{Name: name, Lease: t.someLease()}))
		must(t.timed.Unlock(t.ctx, &v3lockpb.UnlockRequest{Key: held.Key}))
		want(t.count(name), 0)
	}},
	{"election campaign", small | large | durable, func(t *trial) {
		lease := t.someLease()
		r := must(t.timed.Campaign(t.ctx, &v3electionpb.CampaignRequest{Name: t.fresh(), Lease: lease}))
		want(r.Leader.GetLease(), lease)
	}},
	{"election proclaim", small | large | durable, func(t *trial) {
		leader := t.elect()
		r := must(t.timed.Proclaim(t.ctx, &v3electionpb.ProclaimRequest{Leader: leader, Value: []byte("second")}))
		want(r.Header.GetRevision(), leader.Rev+1)
	}},
	{"election leader", small | large, func(t *trial) {
		r := must(t.timed.Leader(t.ctx, &v3electionpb.LeaderRequest{Name: t.elect().Name}))
		want(string(r.Kv.GetValue()), "first")
	}},
	{"election observe", small | large, func(t *trial) {
		stream := must(t.timed.Observe(t.ctx, &v3electionpb.LeaderRequest{Name: t.elect().Name}))
		want(string(must(stream.Recv()).Kv.GetValue()), "first")
	}},
	{"election resign", small | large | durable, func(t *trial) {
		leader := t.elect()
		must(t.timed.Resign(t.ctx, &v3electionpb.ResignRequest{Leader: leader}))
		want(t.count(leader.Name), 0)
	}},
}
