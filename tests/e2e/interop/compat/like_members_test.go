package compat

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// This file has the scenarios for learners, and for members that lag or are down.

// onLearner sends a request to a learner. The first scenario of a stage that needs one adds it.
func onLearner(r request) func(*trial) string {
	return func(tr *trial) string {
		if tr.learner == nil {
			voter, url := tr.nodes[0], proc.PeerURLs(tr.t, "http", 1)[0]
			must(voter.members.MemberAdd(tr.ctx, &pb.MemberAddRequest{PeerURLs: []string{url}, IsLearner: true}))
			flags := []string{"--initial-cluster-state=existing", "--initial-cluster=" + tr.cluster.InitialCluster() + ",learner=" + url}
			m := proc.Prepare(tr.t, tr.path, "learner", filepath.Join(tr.t.TempDir(), "learner"), url, slices.Concat(flags, tr.flags)...)
			m.Append("--unsafe-no-fsync")
			m.Launch()
			tr.learner = tr.connect(m)
			tr.until("the learner serves", func() bool { return tr.getLocally(tr.ctx, tr.learner) == nil && tr.status(tr.learner).IsLearner })
		}
		return outcome(r(tr, tr.ctx, tr.learner))
	}
}

func renewalOnLaggingMember(tr *trial) string {
	leader, followers := tr.roles()
	lagging := followers[0]
	lease := tr.grant(lagging)
	held, release := tr.holdLog(lagging)
	defer release()
	tr.put(leader, "k", 1)
	tr.until("the member lags", func() bool { return isClosed(held) })
	rev := tr.put(leader, "k", 1)
	return fmt.Sprint("older than the leader's: ", must(renewal(tr.ctx, lagging, lease)).Header.Revision < rev)
}

func learnerWhileVoterIsDown(tr *trial) string {
	leader, followers := tr.roles()
	urls := proc.PeerURLs(tr.t, "http", 1)
	add := func() string {
		added, err := leader.members.MemberAdd(tr.ctx, &pb.MemberAddRequest{PeerURLs: urls, IsLearner: true})
		if err == nil {
			must(leader.members.MemberRemove(tr.ctx, &pb.MemberRemoveRequest{ID: added.Member.ID}))
		}
		return outcome(err)
	}
	tr.until("a learner can be added while all voters run", func() bool { return add() == "OK" })
	followers[0].Kill()
	return tr.settled("Unavailable: etcdserver: unhealthy cluster", add)
}

func statusWithoutMajority(tr *trial) string {
	n := tr.nodes[0]
	tr.cluster.Kill()
	n.Append("--heartbeat-interval=20", "--election-timeout=100")
	n.Launch()
	return fmt.Sprint("answers: ", tr.onlyUpkeep(2*time.Second, func() bool {
		ctx, cancel := context.WithTimeout(tr.ctx, time.Second)
		defer cancel()
		return tr.askStatus(ctx, n) == nil
	}))
}

// ttlAtLoneLeader asks a leader for the TTL of a lease, right after both of its followers have crashed.
func ttlAtLoneLeader(tr *trial) string {
	return fmt.Sprint("answers: ", tr.onlyEtcd(func() bool { // the leader may step down before the test asks
		leader, followers := tr.roles()
		lease := tr.grant(leader)
		for _, f := range followers {
			f.Kill()
			defer f.Restart()
		}
		ctx, cancel := context.WithTimeout(tr.ctx, time.Second)
		defer cancel()
		ttl, err := leader.leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease})
		return err == nil && ttl.TTL > 0
	}))
}

// afterLeaderLoss sends a request to a follower right after the crash of its leader.
func afterLeaderLoss(r request, onEtcd string) func(*trial) string {
	return func(tr *trial) string {
		return tr.settled(onEtcd, func() string { // the election may be faster than the test
			leader, followers := tr.roles()
			leader.Kill()
			defer leader.Restart()
			got, _, _ := strings.Cut(outcome(r(tr, tr.ctx, followers[0])), ", possibly")
			return got
		})
	}
}
