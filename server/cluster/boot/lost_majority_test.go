package boot

import (
	"context"
	"fmt"
	"testing"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// listOnly answers like a member of etcd: it takes no questions, and reveals only its member list.
type listOnly struct {
	peerpb.UnimplementedPeerServer
	members []*pb.Member
}

func (l listOnly) Members(context.Context, *peerpb.MembersRequest) (*peerpb.MembersResponse, error) {
	return &peerpb.MembersResponse{ClusterId: 7, Members: l.members}, nil
}

// Member 4 knows only the former member 1. Its flags lead to member 2, whose list leads to member 3.
func TestRunningEtcdIsFound(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		at := func(id uint64) []string { return []string{fmt.Sprintf("http://127.0.1.%d:2380", id)} }
		list := []*pb.Member{{ID: 2, PeerURLs: at(2)}, {ID: 3, PeerURLs: at(3)}, {ID: 4, PeerURLs: at(4)}}
		for _, host := range []string{"127.0.1.2", "127.0.1.3"} {
			l, err := network.Host(host).Listen(2380)
			if err != nil {
				t.Fatal(err)
			}
			server := grpc.NewServer()
			peerpb.RegisterPeerServer(server, listOnly{members: list})
			go server.Serve(l)
			defer server.Stop()
		}
		cfg := config.Default()
		cfg.DataDir, cfg.InitialCluster = t.TempDir(), []config.InitialMember{{Name: "m2", PeerURLs: at(2)}}
		b := New(Options{Config: cfg, Logger: zap.NewNop(), Dial: network.Host("127.0.1.4").Dial})
		b.dir.Snap = cfg.DataDir
		r := &preflight{
			cfg: cfg, dir: b.dir, network: b.network(), logger: b.Logger,
			id: 4, clusterID: 7, run: "self", members: []membership.Member{{ID: 1, PeerURLs: at(1)}},
		}
		var err error
		if r.asker.Transport, err = r.network.newProbe(r.clusterID); err != nil {
			t.Fatal(err)
		}
		defer r.asker.Transport.Close()
		facts := r.factsFrom(r.askAllKnown(t.Context()), lineage.NewFlag, time.Hour)
		if verdict, reason := facts.Decide(); verdict != lineage.Ignore {
			t.Errorf("verdict %d, because %s", verdict, reason)
		}
	})
}

// With a long election timeout, the present members call a new one later than the flag alone would wait.
func TestNewMemberWaitsForCalls(t *testing.T) {
	cfg := &config.Config{ElectionTimeout: time.Minute}
	r := &preflight{cfg: cfg, network: New(Options{Config: cfg}).network(), members: []membership.Member{{ID: 1}}}
	r.id = 4
	for waited, want := range map[time.Duration]lineage.Verdict{time.Minute: lineage.Wait, time.Hour: lineage.Force} {
		if got, reason := r.factsFrom(nil, lineage.NewFlag, waited).Decide(); got != want {
			t.Errorf("after %v: verdict %d because %s, want %d", waited, got, reason, want)
		}
	}
}
