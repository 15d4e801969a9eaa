package simulation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

const (
	// voters is the number of machines in --join, and the wanted number of voters. One more machine is a standby.
	voters = 3
	// recoveryTime is the time within which the machines must be one healthy cluster again. It includes the pause after a task that has failed.
	recoveryTime = 45 * time.Minute
)

// machines is the state of a run whose members were started with --join. Nobody adds or removes members in such a run.
type machines struct {
	list string // the file in --join, with the addresses of the oldest machines
	// voters and replaceAfter are the policy: the wanted number of voters, and the time until one counts as lost.
	voters       int
	replaceAfter time.Duration
	hasPolicy    bool
}

func (r *run) useJoin() []cluster.Option {
	r.machines = &machines{
		list: filepath.Join(r.t.TempDir(), "machines"), voters: voters,
		replaceAfter: max(10*time.Second, 40*r.pace.heartbeat),
	}
	var hosts []string
	for _, founder := range cluster.Founders(voters) {
		hosts = append(hosts, strings.TrimPrefix(founder.PeerURLs[0], "http://"))
	}
	r.writeList(hosts)
	return []cluster.Option{cluster.Joined(), cluster.Configure(func(c *config.Config) {
		c.Join, c.Upkeep.Settle = []string{r.machines.list}, 2*r.pace.heartbeat
	})}
}

func (r *run) writeList(hosts []string) {
	r.must(os.WriteFile(r.machines.list+".new", []byte(strings.Join(hosts, "\n")), 0o600))
	r.must(os.Rename(r.machines.list+".new", r.machines.list))
}

// listMachines writes the addresses of the first machines to the file in --join.
func (r *run) listMachines(all []*cluster.Member) {
	var hosts []string
	for _, m := range all[:voters] {
		hosts = append(hosts, m.Host)
	}
	r.writeList(hosts)
}

// publish tells the machines and the clients about the current addresses.
func (r *run) publish() {
	r.listMachines(r.c.Members())
	r.load.use(r.c.Members())
}

// changeMachines does one thing to a machine of a healthy cluster. Later steps may disturb the recovery.
func (r *run) changeMachines() {
	r.t.Helper()
	r.quiet()
	all := r.c.Members()
	m := all[r.rng.IntN(len(all))]
	if r.rng.IntN(3) == 0 {
		m = r.c.Leader()
	}
	r.kill(m)
	switch r.rng.IntN(7) {
	case 0:
		r.wipe(m)
	case 1:
		r.move(m)
	case 2:
		r.wipe(m)
		r.move(m)
	case 3:
		r.note("%s stays off until it may have been replaced", m.Name)
		time.Sleep(r.machines.replaceAfter + r.upTo(r.machines.replaceAfter))
	case 4:
		r.c.Forget(m)
		delete(r.off, m)
		r.free = m.Host
		old := m
		m = r.addMachine()
		r.note("%s is lost for good, and %s is a new machine", old.Name, m.Name)
	case 5:
		r.removeLog(m)
	case 6:
		r.note("%s loses its database", m.Name)
		r.suspects.harm(m)
		r.must(os.Remove(m.DatabaseFile()))
	}
	r.publish()
	time.Sleep(r.upTo(r.machines.replaceAfter / 2))
	if r.rng.IntN(2) == 0 {
		r.cutPowerAtStart(m)
	}
	r.revive(m)
}

// moveMachines restarts two or more machines at other addresses. They may take each other's.
func (r *run) moveMachines(_, _ *cluster.Member) {
	r.t.Helper()
	r.quiet()
	all := r.c.Members()
	r.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	moving := all[:2+r.rng.IntN(len(all)-1)]
	for _, m := range moving {
		r.kill(m)
		r.move(m)
	}
	r.publish()
	for _, m := range moving {
		r.launch(m)
		time.Sleep(r.upTo(50 * r.pace.heartbeat)) // it searches for the others while some are still off
	}
}

// addMachine adds a machine that is off.
func (r *run) addMachine() *cluster.Member {
	m := r.c.PrepareJoined()
	r.off[m] = true
	return m
}

func (r *run) wipe(m *cluster.Member) {
	r.note("%s loses its disk", m.Name)
	m.Wipe()
	r.seen.forgetDisk(m)
	m.Repaired() // it must be sound again at the end
}

func (r *run) removeLog(m *cluster.Member) {
	r.note("%s loses its log", m.Name)
	r.must(os.RemoveAll(filepath.Join(m.DataDir(), "member", "wal")))
}

// move gives a machine a new address, or one that another machine has had.
func (r *run) move(m *cluster.Member) {
	r.moves++
	host := fmt.Sprintf("127.0.%d.%d", 100+r.moves/250, 1+r.moves%250)
	if r.rng.IntN(2) == 0 && r.free != "" {
		host = r.free
	}
	r.note("%s moves from %s to %s", m.Name, m.Host, host)
	m.Host, r.free = host, m.Host
}

// awaitMachines waits until the machines are exactly the members of the cluster, and the wanted number of them vote.
// In a new cluster, it also adds the standby and sets the policy.
func (r *run) awaitMachines() {
	r.t.Helper()
	if len(r.c.Members()) == voters {
		r.launch(r.addMachine())
		r.publish()
	}
	r.awaitMembers(r.c.Members())
	r.c.Refresh()
	if !r.machines.hasPolicy {
		r.setPolicy()
	}
}

func (r *run) setPolicy() {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	policy := &schedulepb.MembersPolicy{Voters: int32(r.machines.voters), ReplaceAfter: int64(r.machines.replaceAfter)}
	request := &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{Members: policy}}
	_, err := r.c.Leader().UpkeepClient().SetPolicy(ctx, request)
	r.must(err)
	r.machines.hasPolicy = true
}

// awaitMembers waits until the given machines are exactly the members of the cluster, and the wanted number of them
// vote.
func (r *run) awaitMembers(all []*cluster.Member) {
	r.t.Helper()
	for end := time.Now().Add(recoveryTime); ; time.Sleep(2 * r.pace.heartbeat) {
		problem := r.machineProblem(all)
		if problem == "" {
			return
		}
		if time.Now().After(end) {
			r.t.Fatalf("the machines have not recovered after %v: %s", recoveryTime, problem)
		}
	}
}

// serves reports whether a machine has a member that serves clients and knows a leader.
func serves(m *cluster.Member) bool {
	s := m.Server()
	return s != nil && s.Leader() != 0 && closed(s.Ready()) && !stopped(s)
}

// machineProblem says why the machines have not recovered yet, or returns "" if they have.
func (r *run) machineProblem(all []*cluster.Member) string {
	r.t.Helper()
	urls := map[uint64]string{}
	var lists [][]membership.Member
	for _, m := range all {
		if err := m.Ended(); err != nil {
			r.t.Fatalf("%s has ended: %v", m.Name, err)
		}
		s := m.Server()
		if s == nil || !serves(m) {
			return m.Name + " does not serve clients"
		}
		if task := s.Maintenance().GetOpen(); task.GetKind() == schedulepb.Kind_MEMBERS {
			return "the members are being changed"
		}
		urls[s.ID()], lists = m.PeerURL(), append(lists, s.Members())
	}
	for i, list := range lists {
		voting := 0
		for _, one := range list {
			if !slices.Equal(one.PeerURLs, []string{urls[one.ID]}) {
				return fmt.Sprintf("%s lists %s (%x) at %v, which does not run there", all[i].Name, one.Name, one.ID, one.PeerURLs)
			}
			if !one.IsLearner {
				voting++
			}
		}
		if len(list) != len(all) || voting != r.machines.voters {
			return fmt.Sprintf("%s lists %d members with %d voters", all[i].Name, len(list), voting)
		}
	}
	return ""
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}
