package maintenance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// nameOf returns the name that the script uses for a member. It identifies the member by its peer URL, because a member
// that was never started has no name in the member list.
func (s *script) nameOf(m *pb.Member) string {
	for i := range s.added + 1 {
		name := fmt.Sprintf("m%d", i)
		if slices.Contains(m.PeerURLs, s.cluster.peerURL(name)) {
			return name
		}
	}
	return m.Name
}

func (s *script) idOf(a args, name string) (uint64, error) {
	list, err := s.list(a)
	if err != nil {
		return 0, err
	}
	for _, m := range list {
		if s.nameOf(m) == name {
			return m.ID, nil
		}
	}
	return 0, fmt.Errorf("%s is not a member", name)
}

func (s *script) members(a args) (string, error) {
	list, err := s.list(a)
	if err != nil {
		return "", err
	}
	var out []string
	for _, m := range list {
		kind := "voter"
		if m.IsLearner {
			kind = "learner"
		}
		if m.Name == "" {
			kind += ", never started"
		}
		out = append(out, s.nameOf(m)+" "+kind)
	}
	slices.Sort(out)
	return strings.Join(out, "\n"), nil
}

// healthyAfter is slightly longer than the 5 s after which connected members count as healthy.
const healthyAfter = 7 * time.Second

// whenHealthy retries a membership change that is refused because members have not been connected for long enough.
func (s *script) whenHealthy(do func() error) error {
	for start := time.Now(); ; {
		err := do()
		if !errors.Is(err, rpctypes.ErrUnhealthy) || time.Since(start) > healthyAfter {
			return err
		}
		if err := s.cluster.pass(100 * time.Millisecond); err != nil {
			return err
		}
	}
}

func (s *script) add(a args) (string, error) {
	name := a.word(0)
	s.cluster.prepare(name)
	s.added++
	err := s.whenHealthy(func() error {
		ctx, cancel := s.context()
		defer cancel()
		add := s.client(a).MemberAdd
		if a.has("learner") {
			add = s.client(a).MemberAddAsLearner
		}
		_, err := add(ctx, []string{s.cluster.peerURL(name)})
		return err
	})
	if err != nil {
		s.cluster.gone(name)
		return "", err
	}
	if a.has("not-started") {
		return name + " added", nil
	}
	s.cluster.launch(name)
	return name + " added and ready", nil
}

func (s *script) promote(a args) (string, error) {
	id, err := s.idOf(a, a.word(0))
	if err != nil {
		return "", err
	}
	err = s.whenHealthy(func() error {
		ctx, cancel := s.context()
		defer cancel()
		_, err := s.client(a).MemberPromote(ctx, id)
		return err
	})
	if err != nil {
		return "", err
	}
	return a.word(0) + " is a voter", nil
}

func (s *script) remove(a args) (string, error) {
	if err := s.learnIDs(a); err != nil {
		return "", err
	}
	id, err := s.idOf(a, a.word(0))
	if err != nil {
		return "", err
	}
	on := s.otherThan(a.word(0))
	err = s.whenHealthy(func() error {
		ctx, cancel := s.context()
		defer cancel()
		_, err := s.cluster.client(a.on(on)).MemberRemove(ctx, id)
		return err
	})
	if err != nil {
		return "", err
	}
	s.cluster.gone(a.word(0))
	return a.word(0) + " removed", nil
}

func (s *script) otherThan(member string) string {
	for _, m := range s.cluster.running() {
		if m != member {
			return m
		}
	}
	return member
}

// moveLeader asks the current leader to transfer leadership, and retries until the transfer succeeds.
func (s *script) moveLeader(a args) (string, error) {
	target, err := s.idOf(a, a.word(0))
	if err != nil {
		return "", err
	}
	for start := time.Now(); time.Since(start) < patience; {
		leader := s.leader()
		if leader == a.word(0) {
			return a.word(0) + " is the leader", nil
		}
		if leader != "" {
			ctx, cancel := s.context()
			_, err := s.cluster.client(leader).MoveLeader(ctx, target)
			cancel()
			// On a busy machine, raft gives up a transfer that takes longer than an election timeout.
			if err != nil && !strings.Contains(err.Error(), "timed out") && !errors.Is(err, rpctypes.ErrNotLeader) {
				return "", err
			}
		}
		if err := s.cluster.pass(50 * time.Millisecond); err != nil {
			return "", err
		}
	}
	return "", errors.New("the leadership transfer did not succeed")
}

// leader returns the member that considers itself the leader. It returns an empty string if there is none, or if a
// running member does not answer.
func (s *script) leader() string {
	leader := ""
	for _, m := range s.cluster.running() {
		resp, err := s.status(m)
		if err != nil {
			return ""
		}
		if resp.Leader == resp.Header.MemberId {
			leader = m
		}
	}
	return leader
}

func (s *script) status(member string) (*clientv3.StatusResponse, error) {
	ctx, cancel := s.context()
	defer cancel()
	return s.cluster.client(member).Status(ctx, s.cluster.clientURL(member))
}

// awaitLeader waits until all running members follow the same running leader.
func (s *script) awaitLeader(args) (string, error) {
	for start := time.Now(); time.Since(start) < patience; {
		leaders := map[uint64]bool{}
		for _, m := range s.cluster.running() {
			if resp, err := s.status(m); err == nil {
				leaders[resp.Leader] = true
			}
		}
		if len(leaders) == 1 && !leaders[0] && s.leader() != "" {
			return "the members have a leader", nil
		}
		if err := s.cluster.pass(50 * time.Millisecond); err != nil {
			return "", err
		}
	}
	return "", errors.New("the members have no leader")
}
