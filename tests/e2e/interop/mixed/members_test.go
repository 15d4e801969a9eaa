package mixed

import (
	"context"
	"errors"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// changeMembers requests membership changes through random members, of which many are refused. It changes only
// learners, which never start.
func changeMembers(t *testing.T, c *proc.Cluster, random *rand.Rand) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for range 4 {
		m := c.Members[random.IntN(len(c.Members))]
		client := m.Client()
		defer client.Close()
		id, urls := uint64(7), []string{"http://" + ports.Address(t)} // no member has this ID
		for _, one := range membersOf(t, client) {
			if one.IsLearner {
				id = one.ID
			}
		}
		if random.IntN(4) == 0 {
			urls[0] = m.PeerURL
		}
		var err error
		change := []string{"add", "add", "add", "add a voter twice", "update", "promote", "remove"}[random.IntN(7)]
		switch change {
		case "add":
			_, err = client.MemberAddAsLearner(ctx, urls)
		case "add a voter twice":
			_, err = client.MemberAdd(ctx, []string{m.PeerURL})
		case "update":
			_, err = client.MemberUpdate(ctx, id, urls)
			if errors.Is(err, rpctypes.ErrPeerURLExist) {
				supersedeRefusedUpdate(ctx, t, c, id, urls)
			}
		case "promote":
			_, err = client.MemberPromote(ctx, id)
		case "remove":
			_, err = client.MemberRemove(ctx, id)
		}
		t.Logf("%s through %s: %v", change, m.Name, err)
		mayDiffer := err != nil && strings.Contains(err.Error(), "too many learner")
		if cured := cureLists(t, c); cured > 0 && !mayDiffer {
			t.Fatal("the members have decided differently")
		}
	}
}

// supersedeRefusedUpdate checks that no member has applied a refused update, and then makes a valid one. etcd 3.7
// replays updates at a restart without validating them, so it would otherwise list the refused URLs from then on.
func supersedeRefusedUpdate(ctx context.Context, t *testing.T, c *proc.Cluster, id uint64, refused []string) {
	t.Helper()
	isUpdated := func(m *pb.Member) bool { return m.ID == id && slices.Equal(m.PeerURLs, refused) }
	for _, m := range c.Members {
		client := m.Client()
		defer client.Close()
		if slices.ContainsFunc(membersOf(t, client), isUpdated) {
			t.Fatalf("%s has applied a refused update", m.Name)
		}
	}
	client := c.Client()
	defer client.Close()
	if _, err := client.MemberUpdate(ctx, id, []string{"http://" + ports.Address(t)}); err != nil {
		t.Fatal(err)
	}
}

// membersOf returns the member list, once the member of client has caught up.
func membersOf(t *testing.T, client *clientv3.Client) (members []*pb.Member) {
	t.Helper()
	wait.ForSuccess(t, "the member list", func() error {
		list, err := client.MemberList(t.Context())
		if err == nil {
			members = list.Members
		}
		return err
	})
	return members
}

var listAdvice = regexp.MustCompile("member remove ([0-9a-f]+) --endpoints=http[^`]+`, which goes to (\\w+)")

// cureLists follows the advice of the status until all members list the same ones. It returns the number of removals.
func cureLists(t *testing.T, c *proc.Cluster) (removed int) {
	t.Helper()
	clients := map[string]*clientv3.Client{}
	for _, m := range c.Members {
		clients[m.Name] = m.Client()
		defer clients[m.Name].Close()
	}
	isSame := func(a, b *pb.Member) bool { return a.ID == b.ID && a.IsLearner == b.IsLearner }
	wait.Until(t, "the member lists are equal", func() bool {
		first, equal := membersOf(t, clients[c.Members[0].Name]), true
		for _, client := range clients {
			equal = slices.EqualFunc(first, membersOf(t, client), isSame) && equal
		}
		if equal {
			return true
		}
		for _, client := range clients {
			// Members of etcd have no such status.
			said, _ := upkeeppb.NewUpkeepClient(client.ActiveConnection()).Status(t.Context(), &upkeeppb.StatusRequest{})
			if advice := listAdvice.FindStringSubmatch(strings.Join(said.GetProblems(), "\n")); advice != nil {
				id, _ := strconv.ParseUint(advice[1], 16, 64)
				_, err := clients[advice[2]].MemberRemove(t.Context(), id)
				t.Logf("%s: %v", said.Problems, err)
				removed++
				break
			}
		}
		return false
	})
	return removed
}

// etcd refuses a second learner when it applies the addition, and Upkeep accepts it. The same machine is then added as
// a voter, which only etcd accepts.
func TestRefusedLearner(t *testing.T) {
	needsUpkeep(t)
	longrun.Only(t)
	t.Parallel()
	upkeep := proc.Build(t, "upkeep")
	c := proc.Start(t, proc.Peer(t, "etcd"), 3, "--strict-reconfig-check=false")
	change(c.Members[0], upkeep)
	w, theirs := startWriter(t, c), c.Members[1].Client()
	w.check("at first")
	if _, err := theirs.MemberAddAsLearner(t.Context(), []string{"http://" + ports.Address(t)}); err != nil {
		t.Fatal(err)
	}
	second := []string{"http://" + ports.Address(t)}
	if _, err := theirs.MemberAddAsLearner(t.Context(), second); err == nil {
		t.Fatal("etcd has accepted a second learner")
	}
	if _, err := theirs.MemberAdd(t.Context(), second); err != nil {
		t.Fatal(err)
	}
	if removed := cureLists(t, c); removed == 0 {
		t.Error("the status has advised no removal")
	}
	for _, m := range c.Members {
		change(m, upkeep)
	}
	w.check("all run Upkeep")
}
