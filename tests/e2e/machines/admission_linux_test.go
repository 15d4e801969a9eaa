package machines

import (
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/releases"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// These tests show that each refusal of a machine ends with the remedy that it names.

// reports waits until the status has a text, or no longer has it.
func (m *machine) reports(want bool, text string, flags ...string) {
	m.network.t.Helper()
	wait.Until(m.network.t, "the status changes: "+text, func() bool {
		status, _ := m.try(append(flags, "maintenance", "status")...)
		status = strings.Join(strings.Fields(status), " ") // without line breaks
		return strings.Contains(status, "Voters") && strings.Contains(status, text) == want
	})
}

func TestRefusedClientIsServedWithUsers(t *testing.T) {
	n, m1, m2, _ := switchedOff(t)
	n.start("--join=m1,m2,m3")
	m1.ctl("--endpoints=10.0.0.1:2379", "put", secretKey, secretValue) // its own name has another address
	m1.ctl("get", "--endpoints=m2:2379", secretKey)
	m2.Stop()
	m2.start("--join=m1,m2,m3")
	m2.says("this member refuses the clients on all but these machines", `"machines":["m1","m2","m3"]`)
	m2.serves()

	other := n.machine("other", subnet+"66")
	isRefused := func() {
		t.Helper()
		out, _ := other.try("--endpoints=m2:2379", "get", secretKey)
		if !strings.Contains(out, clientRefusal+"--listen-client-urls") {
			t.Fatalf("a client on another machine gets %s", out)
		}
	}
	const problem, root = "clients on 10.0.0.66 are refused", "--user=root:password"
	isRefused()
	m1.reports(true, problem)
	m2.ctl("user", "add", "root:password")
	m2.ctl("user", "grant-role", "root", "root")
	m2.ctl("auth", "enable")
	m1.reports(false, problem, root)
	other.ctl("--endpoints=m2:2379", root, "get", secretKey)
	m2.ctl(root, "auth", "disable")
	isRefused()
}

// m3 misses the addition of m4, and then finds it as its leader.
func TestUnlistedMachineJoinsAfterMemberAdd(t *testing.T) {
	n, m1, _, m3 := running(t)
	w := n.write()
	m1.ctl("maintenance", "policy", "set", "--voters=0")
	m3.Stop()
	m4 := n.machine("m4", subnet+"4")
	m4.start(join()...)
	const add = "member add new --learner --peer-urls http://10.0.0.4:2380"
	m4.says(add)
	m1.whenHealthy(strings.Fields(add)...)
	m4.serves()
	wait.ForSuccess(t, "m4 votes", func() error {
		_, err := m1.try("member", "promote", "m4")
		return err
	})
	wait.ForSuccess(t, "m4 leads", func() error {
		_, err := m1.try("--endpoints=m1:2379,m2:2379,m4:2379", "move-leader", "m4")
		return err
	})
	m3.start(join()...)
	m3.serves()
	w.Stop()
}

// m3 misses the addition of m4 and m5, and no member that it knows can vouch for them. They need it for a majority.
func TestMemberThatKnowsNoRunningOne(t *testing.T) {
	n, m1, m2, m3 := running(t)
	m1.ctl("maintenance", "policy", "set", "--voters=0")
	m3.Stop()
	for _, last := range []string{"4", "5"} {
		m := n.machine("m"+last, subnet+last)
		m1.whenHealthy("member", "add", "new", "--learner", "--peer-urls", "http://"+subnet+last+":2380")
		m.start(join()...)
		m.serves()
		wait.ForSuccess(t, m.Name+" votes", func() error {
			_, err := m1.try("member", "promote", m.Name)
			return err
		})
	}
	n.machines[3].ctl("put", secretKey, secretValue)
	m1.Kill()
	m2.Kill()
	m3.start(join()...)
	m3.says(peerRefusal, "add it to --join")
	m3.Kill()
	m3.start("--join=m1,m2,m3,m4,m5")
	m3.serves()
}

// All listed machines have lost their data. Their new leader is in no list that they have.
func TestListedMachinesJoinAnUnlistedSurvivor(t *testing.T) {
	n, m1, m2, m3 := running(t)
	m4 := n.machine("m4", subnet+"4")
	m1.whenHealthy("member", "add", "new", "--learner", "--peer-urls", "http://10.0.0.4:2380")
	m4.start(join()...)
	m4.serves()
	m4.ctl("put", secretKey, secretValue)
	listed := []*machine{m1, m2, m3}
	for _, m := range listed {
		m.losesDisk()
	}
	m4.Stop()
	m4.start(join("--force-new-cluster")...)
	m4.serves()
	for _, m := range listed {
		m.start(join()...)
	}
	for _, m := range listed {
		m.serves()
		if got := m.ctl("get", secretKey); !revealsSecret(got) {
			t.Errorf("%s has %q", m.Name, got)
		}
	}
}

func TestUpgradeWithAnUnlistedStandby(t *testing.T) {
	longrun.Only(t)
	n, m1, _, _ := switchedOff(t)
	m4 := n.machine("m4", subnet+"4")
	upkeep, _ := releases.Newest(t).Build(t)
	for _, m := range n.machines[:3] {
		m.startProgram(upkeep, join()...)
	}
	m1.serves()
	m1.whenHealthy("member", "add", "new", "--learner", "--peer-urls", "http://10.0.0.4:2380")
	m4.startProgram(upkeep, join()...)
	n.serves()
	n.has("m1 m2 m3", "m4")
	before, w := n.members(), n.write()
	for _, m := range slices.Backward(n.machines) {
		m.Stop()
		w.Continues()
		m.start(join()...)
		m.serves()
	}
	w.Stop()
	for name, m := range n.members() {
		if m.ID != before[name].ID {
			t.Errorf("%s has another ID", name)
		}
	}
	for _, m := range n.machines {
		if strings.Contains(m.log(), "refused a call") {
			t.Errorf("%s has refused a member", m.Name)
		}
	}
}
