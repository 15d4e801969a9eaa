package machines

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// running returns a network in which m1, m2 and m3 run as a cluster.
func running(t *testing.T, flags ...string) (n *network, m1, m2, m3 *machine) {
	t.Helper()
	n, m1, m2, m3 = switchedOff(t)
	n.start(join(flags...)...)
	return n, m1, m2, m3
}

// members returns the member list, by name.
func (n *network) members() map[string]*etcdserverpb.Member {
	n.t.Helper()
	list := map[string]*etcdserverpb.Member{}
	n.call("the cluster returns its members", func(ctx context.Context, client *clientv3.Client) error {
		resp, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, one := range resp.Members {
			list[one.Name] = one
		}
		return nil
	})
	return list
}

// has waits until the cluster has exactly the given voters and learners.
func (n *network) has(voters, learners string) {
	n.t.Helper()
	want := fmt.Sprintf("the voters %q and the learners %q", voters, learners)
	got := ""
	defer func() {
		if got != want {
			n.t.Logf("the cluster has %s", got)
		}
	}()
	wait.Until(n.t, "the cluster has "+want, func() bool {
		byRole := map[bool][]string{}
		for name, one := range n.members() {
			byRole[one.IsLearner] = append(byRole[one.IsLearner], name)
		}
		slices.Sort(byRole[false])
		slices.Sort(byRole[true])
		got = fmt.Sprintf("the voters %q and the learners %q", strings.Join(byRole[false], " "), strings.Join(byRole[true], " "))
		return got == want
	})
}

// impatient makes the cluster replace lost voters after the shortest time that the policy allows, and do one step after the other.
func (m *machine) impatient() {
	m.network.t.Helper()
	m.ctl("maintenance", "policy", "set", "--replace-after", "10s", "--settle", "1s")
}

// Members keep their identity when their addresses change: one after a restart, all while they run, and all after a restart.
func TestNewAddresses(t *testing.T) {
	n, _, m2, _ := running(t)
	before := n.members()
	w := n.write()
	m2.Kill()
	m2.move(subnet + "12")
	m2.start(join()...)
	m2.serves()
	for i, m := range n.machines {
		m.move(fmt.Sprint(subnet, 21+i))
	}
	w.Continues()
	for i, m := range n.machines {
		m.Kill()
		m.move(fmt.Sprint(subnet, 31+i))
	}
	n.start(join()...)
	w.Stop()
	for name, m := range n.members() {
		if m.ID != before[name].ID {
			t.Errorf("%s has another ID", name)
		}
	}
}

// Without names, the other members learn the new address of a member from the member itself, which knows the secret.
func TestNewAddressWithoutNames(t *testing.T) {
	n, _, m2, _ := switchedOff(t)
	list := subnet + "1," + subnet + "2," + subnet + "3"
	n.start("--join", list, anyClient, token)
	w := n.write()
	for i, change := range []func(address string){
		func(address string) { m2.Kill(); m2.move(address); m2.start("--join", list, anyClient, token) },
		m2.move, // while it runs
	} {
		address := fmt.Sprint(subnet, 12+i)
		change(address)
		wait.Until(n.t, "the member list contains "+address, func() bool {
			m := n.members()[subnet+"2"]
			return slices.Equal(slices.Concat(m.PeerURLs, m.ClientURLs), []string{"http://" + address + ":2380", "http://" + address + ":2379"})
		})
	}
	w.Stop()
}

func TestEmptyDisk(t *testing.T) {
	n, m1, _, _ := running(t)
	before := n.members()
	w := n.write()
	m1.losesDisk()
	m1.start(join()...)
	m1.serves()
	n.has("m1 m2 m3", "")
	w.Stop()
	if n.members()["m1"].ID == before["m1"].ID {
		t.Error("m1 has its old ID")
	}
}

func TestOldDisk(t *testing.T) {
	n, m1, _, _ := running(t)
	before := n.members()
	w := n.write()
	m1.Kill()
	old := filepath.Join(t.TempDir(), "old")
	memberfiles.Copy(t, m1.disk, old)
	m1.start(join()...)
	m1.serves() // from now on, the others know that the log of m1 is longer than that of the copy
	m1.losesDisk()
	memberfiles.Copy(t, old, m1.disk)
	m1.start(join()...)
	wait.Until(n.t, "m1 has another ID", func() bool { m := n.members()["m1"]; return m != nil && m.ID != before["m1"].ID })
	n.has("m1 m2 m3", "")
	w.Stop()
}

// The fourth and the fifth machine are standbys. One of them replaces a voter that is lost. When the lost machine returns, it is a standby,
// too.
func TestLostVoter(t *testing.T) {
	n, m1, m2, _ := running(t, token)
	w := n.write()
	n.machine("m4", subnet+"4").start(join(token)...)
	n.machine("m5", subnet+"5").start(join(token)...)
	n.has("m1 m2 m3", "m4 m5")
	m1.impatient()
	m2.Kill()
	chosen, other := "m4", "m5"
	wait.Until(t, "a standby votes", func() bool {
		chosen, other = other, chosen // the leader prefers the one with the more stable connection
		m := n.members()[chosen]
		return m != nil && !m.IsLearner
	})
	n.has("m1 m3 "+chosen, other)
	m2.start(join(token)...)
	n.has("m1 m3 "+chosen, "m2 "+other)
	if aside, err := filepath.Glob(filepath.Join(m2.disk, "default.etcd", "member.old-*", "snap", "db")); len(aside) != 1 {
		t.Errorf("m2 has set aside the databases %q, %v; want one", aside, err)
	}
	w.Stop()
}

// There is no standby when a voter is lost. The next machine that is started replaces it.
func TestLostVoterWithoutStandby(t *testing.T) {
	n, m1, _, m3 := running(t, token)
	w := n.write()
	m1.impatient()
	m3.Kill()
	wait.Until(n.t, "the status says what to do", func() bool {
		status := strings.Join(strings.Fields(m1.ctl("maintenance", "status")), " ") // without line breaks
		return strings.Contains(status, "there is no standby: start another member with --join")
	})
	n.machine("m4", subnet+"4").start(join(token)...)
	n.has("m1 m2 m4", "")
	w.Stop()
}

func TestWantedSize(t *testing.T) {
	n, m1, _, _ := running(t, token)
	w := n.write()
	m1.impatient()
	n.machine("m4", subnet+"4").start(join(token)...)
	n.machine("m5", subnet+"5").start(join(token)...)
	n.has("m1 m2 m3", "m4 m5")
	m1.ctl("maintenance", "policy", "set", "--voters", "5")
	n.has("m1 m2 m3 m4 m5", "")
	m1.ctl("maintenance", "policy", "set", "--voters", "3")
	wait.Until(n.t, "three of the members vote", func() bool {
		voters, learners := 0, 0
		for _, m := range n.members() {
			if m.IsLearner {
				learners++
			} else {
				voters++
			}
		}
		return voters == 3 && learners == 2
	})
	w.Stop()
}

// A machine that is taken out of service joins again only if the operator deletes its data.
func TestLeave(t *testing.T) {
	n, m1, m2, m3 := running(t, token)
	w := n.write()
	n.machine("m4", subnet+"4").start(join(token)...)
	n.has("m1 m2 m3", "m4")
	m3.whenHealthy("member", "leave")
	m3.ends(0)
	n.has("m1 m2 m4", "")
	m3.start(join(token)...)
	m3.ends(3)
	m3.says("this machine has left its cluster on purpose", "to let it join as a new member, delete default.etcd/member")
	m1.whenHealthy("member", "remove", "m2")
	m2.ends(0)
	must(t, os.RemoveAll(filepath.Join(m3.disk, "default.etcd", "member")))
	m3.start(join(token)...)
	n.has("m1 m3 m4", "")
	w.Stop()
}

// Two of three members are lost. The survivor continues after one command. One of the others returns without its disk, and one with its old
// data.
func TestLostMajority(t *testing.T) {
	n, m1, m2, m3 := running(t)
	w := n.write()
	w.Stop()
	m3.ctl("get", "any key") // after this read, m3 knows which writes are committed
	m1.losesDisk()
	m2.Kill()
	m1.start(join()...)
	m3.says("m3 reaches 1 of 3 voters and 2 are needed: start m1 and m2", "if that is impossible, restart one member with --force-new-cluster")
	m1.says("m3:2380 has the data of cluster", "restart m3:2380 once with --force-new-cluster")
	m3.Stop()
	m3.start(join("--force-new-cluster")...)
	m2.start(join()...)
	n.has("m1 m2 m3", "")
	w.Stop()
	n.write().Stop()
}
