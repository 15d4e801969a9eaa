package boot

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/backend"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/config"
)

// WouldFound reports whether a member has no data, and would found a cluster with the members in --initial-cluster. It
// returns false if the directory cannot be read, which the start reports.
func WouldFound(ctx context.Context, cfg *config.Config) bool {
	dir := NewDir(cfg)
	started, err := dir.Started()
	if started || err != nil || cfg.InitialClusterState == config.ClusterExisting || len(cfg.InitialCluster) == 0 {
		return false
	}
	file, err := backend.OpenSealed(ctx, dir.DB)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer file.Close()
	applied, _ := file.Applied() // a failed attempt to join leaves an empty database
	return applied == 0
}

// FindCluster asks the other members in --initial-cluster once. It reports whether they have a cluster that has served
// clients, and that a founder without data can enter. That is so in two cases:
//
//   - The founder is late: the cluster lists it, but it has never run. A restored cluster does not count, because
//     its first entries equal those of a founder, so raft would send it none of the restored data.
//   - It has lost its data, and a majority answers without it. With fewer, the founders without data could be a
//     majority themselves.
//
// The member gets no answer from founders that are waiting, too.
func FindCluster(ctx context.Context, o Options, listen Listen) (bool, error) {
	b := New(o)
	defer b.Close()
	if err := b.CheckFlags(); err != nil {
		return false, err
	}
	ports, err := listen() // loads the certificates
	if err != nil {
		return false, err
	}
	for _, p := range ports {
		p.Close() // otherwise, callers would wait for their timeouts
	}
	if err := b.dir.prepareOne("--data-dir", b.dir.Root, b.dir.Snap); err != nil { // a transport reads it
		return false, err
	}
	b.keepOwner()
	answers, err := b.askFounders(ctx)
	if err != nil {
		return false, err
	}
	answers = slices.DeleteFunc(answers, func(a *peerpb.MembersResponse) bool {
		return !slices.ContainsFunc(a.GetMembers(), hasServed)
	})
	late, hasRun, voters := false, false, 0
	for _, a := range answers {
		voters = max(voters, countVoters(a.Members))
		own := b.network().ownID(ctx, a)
		if at := slices.IndexFunc(a.Members, func(m *pb.Member) bool { return m.ID == own }); at >= 0 {
			hasRun = hasRun || hasServed(a.Members[at])
			late = late || a.GetLineage() == 0 || a.GetLineage() == a.ClusterId
		}
	}
	if hasRun {
		return len(answers) > voters/2, nil
	}
	return late, nil
}

func hasServed(m *pb.Member) bool { return len(m.ClientURLs) > 0 }

func countVoters(members []*pb.Member) (n int) {
	for _, m := range members {
		if !m.IsLearner {
			n++
		}
	}
	return n
}

// askFounders returns the membership according to each member in --initial-cluster. It is nil for this member, and for
// those that do not answer.
func (b *Boot) askFounders(ctx context.Context) ([]*peerpb.MembersResponse, error) {
	probe, err := b.network().newProbe(0)
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	answers := make([]*peerpb.MembersResponse, len(b.Config.InitialCluster))
	var asking sync.WaitGroup
	for i, m := range b.Config.InitialCluster {
		if m.Name != b.Config.Name {
			asking.Go(func() {
				ctx, cancel := probe.WithTimeout(ctx, b.Config.RequestTimeout(), m.PeerURLs...)
				defer cancel()
				answers[i], _ = askMembersAt(ctx, probe, m.PeerURLs)
			})
		}
	}
	asking.Wait()
	return answers, nil
}
