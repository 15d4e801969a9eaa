package machines

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/releases"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// In these tests, members connect from other addresses than their names have, as behind a NAT.

const asRoot = "--user=root:password"

// callsFrom gives the machine a second address, from which its connections come.
func (m *machine) callsFrom(address string) {
	m.network.t.Helper()
	must(m.network.t, m.space.IP("address add "+address+"/24 dev eth0",
		"route replace "+subnet+"0/24 dev eth0 src "+address))
}

// withSecondAddresses is switchedOff for machines that call from 10.0.0.101 to 10.0.0.103.
func withSecondAddresses(t *testing.T) (n *network, m1, m2, m3 *machine) {
	n, m1, m2, m3 = switchedOff(t)
	for _, m := range n.machines {
		m.callsFrom(subnet + "10" + m.Name[1:])
	}
	return n, m1, m2, m3
}

// static returns etcd's flags for a cluster of m1, m2 and m3.
func (m *machine) static(more ...string) []string {
	return append([]string{
		"--name=" + m.Name, "--data-dir=default.etcd", "--bcrypt-cost=4", anyClient,
		"--advertise-client-urls=http://" + m.Name + ":2379", "--listen-peer-urls=http://0.0.0.0:2380",
		"--initial-advertise-peer-urls=http://" + m.Name + ":2380",
		"--initial-cluster=m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380",
	}, more...)
}

// startStatic starts all machines with etcd's flags, and enables authentication.
func (n *network) startStatic(program string) {
	n.t.Helper()
	for _, m := range n.machines {
		m.startProgram(program, m.static()...)
	}
	n.serves()
	for _, line := range []string{"user add root:password", "user grant-role root root", "auth enable"} {
		n.machines[0].ctl(strings.Fields(line)...)
	}
}

// findsPeerPorts waits until the peer ports of some members refuse this machine, or until they serve it.
func (m *machine) findsPeerPorts(areGuarded bool, of ...*machine) {
	m.network.t.Helper()
	for _, member := range of {
		wait.Until(m.network.t, "the guard of "+member.Name+" changes", func() bool {
			_, body := m.send(subnet+member.Name[1:]+":2380", route{http.MethodGet, "/members"})
			return strings.Contains(body, peerRefusal) == areGuarded
		})
	}
}

func (m *machine) writesAsRoot() {
	m.network.t.Helper()
	wait.ForSuccess(m.network.t, m.Name+" takes a write", func() error {
		_, err := m.try(asRoot, "put", secretKey, secretValue)
		return err
	})
}

func TestSecondAddressesNeedNoToken(t *testing.T) {
	n, m1, _, m3 := withSecondAddresses(t)
	const flag = "--join=m1,m2,m3"
	n.start(flag)
	m1.ctl("put", secretKey, secretValue)
	m3.ctl("--endpoints=m1:2379", "get", secretKey)

	m3.Kill()
	m3.wantsRebuild()
	m3.start(flag)
	m3.says("received another member's database")
	m3.serves()

	m3.losesDisk()
	m3.start(flag)
	m3.serves()
	if got := m3.ctl("get", secretKey); !revealsSecret(got) {
		t.Errorf("m3 has %q", got)
	}
}

func TestGuardedStaticMemberLosesItsWAL(t *testing.T) {
	n, m1, m2, m3 := withSecondAddresses(t)
	n.startStatic(proc.Build(t, "upkeep"))
	n.machine("other", subnet+"66").findsPeerPorts(true, m1, m2, m3)
	m3.writesAsRoot()
	m3.Kill()
	must(t, os.RemoveAll(filepath.Join(m3.disk, "default.etcd", "member", "wal")))
	m3.start(m3.static("--rebuild-from-peers")...)
	m3.says("this member was removed and added anew")
	m3.writesAsRoot()
}

func TestCopyOfAGuardedMemberStops(t *testing.T) {
	n, _, _, m3 := switchedOff(t)
	n.startStatic(proc.Build(t, "upkeep"))
	m3.writesAsRoot()
	m3.Stop()
	copied := n.machine("copy", subnet+"66")
	must(t, os.CopyFS(copied.disk, os.DirFS(m3.disk)))
	m3.start(m3.static()...)
	m3.writesAsRoot()
	copied.start(m3.static()...)
	copied.says("another process runs as member")
	m3.writesAsRoot()
}

func TestRemovedMemberOfAGuardedClusterStops(t *testing.T) {
	n, m1, m2, m3 := withSecondAddresses(t)
	n.startStatic(proc.Build(t, "upkeep"))
	m3.Stop()
	m1.whenHealthy(asRoot, "member", "remove", "m3")
	const without = "--initial-cluster=m1=http://m1:2380,m2=http://m2:2380"
	for _, m := range []*machine{m1, m2} {
		m.Stop()
		m.start(m.static(without)...)
		m.writesAsRoot()
	}
	m3.start(m3.static()...)
	m3.says("the member has been permanently removed from the cluster")
}

// m2 moves while m3 is down, so no quorum can correct the member list.
func TestRefusedMemberIsAProblem(t *testing.T) {
	n, m1, m2, m3 := switchedOff(t)
	n.startStatic(proc.Build(t, "upkeep"))
	m1.writesAsRoot()
	token := m1.login()
	m3.Kill()
	must(t, m2.space.IP("address flush dev eth0", "address add 10.0.0.22/24 dev eth0"))
	const problem = "m1 refuses calls in the name of m2, whose peer URL is http://m2:2380, because 10.0.0.22 is " +
		"neither in --initial-cluster"
	for _, m := range []*machine{m1, m2} {
		var status string
		wait.Until(t, m.Name+" reports the refusal", func() bool {
			_, status = m.send("127.0.0.1:2379", route{http.MethodPost, "/v3/upkeep/status"}, "Authorization: "+token)
			return strings.Contains(status, problem) && strings.Contains(status, "there is no leader")
		})
		if strings.Contains(status, "--force-new-cluster") || strings.Contains(status, "check the disks") {
			t.Errorf("%s advises: %s", m.Name, status)
		}
	}
	m1.Kill()
	m1.start(m1.static("--initial-cluster=m1=http://m1:2380,m2=http://10.0.0.22:2380,m3=http://m3:2380")...)
	m1.writesAsRoot()
}

func TestEtcdJoinsAGuardedCluster(t *testing.T) {
	n, m1, m2, m3 := switchedOff(t)
	etcd := proc.Peer(t, "etcd")
	n.startStatic(proc.Build(t, "upkeep"))
	other, m4 := n.machine("other", subnet+"66"), n.machine("m4", subnet+"4")
	m4.callsFrom(subnet + "104")
	other.findsPeerPorts(true, m1, m2, m3)
	m1.ctl(asRoot, "maintenance", "plain-log", "on")
	m1.whenHealthy(asRoot, "member", "add", "m4", "--peer-urls=http://m4:2380")
	m4.startProgram(etcd, m4.static("--initial-cluster-state=existing",
		"--initial-cluster=m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380,m4=http://m4:2380")...)
	m4.writesAsRoot()
	m1.whenHealthy(asRoot, "member", "remove", "m4")
	other.findsPeerPorts(true, m1, m2, m3)
}

// Each member is stopped in turn, so the other two must recognize each other in every combination of releases.
func TestUpgradeAndRollbackWithSecondAddresses(t *testing.T) {
	longrun.Only(t)
	n, m1, m2, m3 := withSecondAddresses(t)
	members := []*machine{m1, m2, m3}
	earlier, _ := releases.Named(t, "0.13.0").Build(t)
	n.startStatic(earlier)
	other := n.machine("other", subnet+"66")
	for _, program := range []string{proc.Build(t, "upkeep"), earlier} {
		for i, m := range members {
			m.Stop()
			members[(i+1)%len(members)].writesAsRoot()
			m.startProgram(program, m.static()...)
			m.serves()
			other.findsPeerPorts(program != earlier && m == m3, members...)
		}
	}
}
