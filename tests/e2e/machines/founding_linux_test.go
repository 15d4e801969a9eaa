package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// join returns the flags with which all machines are started, unless a test says otherwise.
func join(more ...string) []string { return append([]string{"--join", "m1,m2,m3", anyClient}, more...) }

// anyClient admits the clients of the test, which run on none of the machines.
const anyClient = "--listen-client-urls=http://0.0.0.0:2379"

// token admits machines that are not in --join.
const token = "--join-token-file=/etc/join-token"

// switchedOff returns a network with m1, m2 and m3. They have the addresses 10.0.0.1 to 10.0.0.3, but nothing runs on them yet.
func switchedOff(t *testing.T) (n *network, m1, m2, m3 *machine) {
	t.Helper()
	t.Parallel()
	n = newNetwork(t)
	return n, n.machine("m1", subnet+"1"), n.machine("m2", subnet+"2"), n.machine("m3", subnet+"3")
}

// start starts all machines with the same flags, and waits until they serve clients.
func (n *network) start(flags ...string) {
	n.t.Helper()
	for _, m := range n.machines {
		m.start(flags...)
	}
	n.serves()
}

func (n *network) serves() {
	n.t.Helper()
	for _, m := range n.machines {
		m.serves()
	}
}

// The machines are started in any order, and the last one much later. Until then, its name does not even exist. In tests/cluster, hours
// pass.
func TestStartInAnyOrder(t *testing.T) {
	n, m1, m2, m3 := switchedOff(t)
	n.name("m1")
	m3.start(join()...)
	m2.start(join()...)
	for _, m := range []*machine{m3, m2} {
		m.says("waiting for the other machines in --join", "m1:2380 (lookup m1: no such host)")
	}
	m1.move(subnet + "1")
	m1.start(join()...)
	n.serves()
	n.has("m1 m2 m3", "")
	n.write().Stop()
}

// One DNS name has the addresses of all machines.
func TestOneName(t *testing.T) {
	n, _, _, _ := switchedOff(t)
	n.name("cluster", subnet+"1", subnet+"2", subnet+"3")
	n.start("--join", "cluster", "--founders", "3", anyClient)
	n.has(subnet+"1 "+subnet+"2 "+subnet+"3", "")
}

// With --founders, the names of the machines are resolved. The machines must not tell each other the loopback addresses of their own names.
func TestFoundersWithNames(t *testing.T) {
	n, _, _, _ := switchedOff(t)
	n.start(join("--founders", "3")...)
	n.has("m1 m2 m3", "")
}

// Machines with different lists do not found a cluster. They see it when the list is corrected.
func TestDifferentLists(t *testing.T) {
	n, m1, m2, m3 := switchedOff(t)
	list := filepath.Join(t.TempDir(), "machines")
	must(t, os.WriteFile(list, []byte("m1\nm2\n"), 0o600))
	m1.start(join()...)
	m2.start("--join", list, anyClient)
	m3.start(join()...)
	m1.says("m2:2380 has another list: --join m1:2380,m2:2380 there, and --join m1:2380,m2:2380,m3:2380 here")
	m2.says("m1:2380 has another list: --join m1:2380,m2:2380,m3:2380 there, and --join m1:2380,m2:2380 here")
	must(t, os.WriteFile(list, []byte("m1\nm2\nm3\n"), 0o600))
	n.serves()
	n.has("m1 m2 m3", "")

	m2.Stop()
	must(t, os.WriteFile(list, nil, 0o600))
	m2.start("--join", list, anyClient)
	m2.says("this member knows only the members in its data", list+" lists no machine")
	m2.serves()
}

// A machine with the wrong secret neither founds nor joins a cluster.
func TestWrongSecret(t *testing.T) {
	n, m1, m2, m3 := switchedOff(t)
	secret := func(m *machine, text string) {
		must(t, os.WriteFile(filepath.Join(m.disk, "secret"), []byte(text), 0o600))
		m.start(join("--join-token-file", "secret")...)
	}
	secret(m1, "the secret of this cluster")
	secret(m2, "the secret of this cluster")
	secret(m3, "the secret of another cluster")
	refused := func(address string) string {
		return fmt.Sprintf(`"refused a machine that does not know the secret in --join-token-file","from":"%s"`, address)
	}
	m1.says(refused(subnet+"3"), "m3:2380 (the secret is wrong or missing: start all machines with the same --join-token-file)")
	m3.Stop()
	secret(m3, "the secret of this cluster")
	n.serves()
	m4 := n.machine("m4", subnet+"4")
	m4.start(join()...)
	m1.says(refused(subnet + "4"))
	m4.says("m1:2380 (the secret is wrong or missing: start all machines with the same --join-token-file)")
	n.has("m1 m2 m3", "")
}

// If all machines have lost their disks, they do not found an empty cluster beside the backups. After a restore on one machine, the others
// join.
func TestBackupsOfEarlierCluster(t *testing.T) {
	n, m1, m2, _ := switchedOff(t)
	backups := t.TempDir()
	flags := join("--upkeep-backup-to", backups, "--upkeep-settle", "1s")
	n.start(flags...)
	w := n.write()
	w.Stop()
	m1.ctl("backup", "run")
	for _, m := range n.machines {
		m.losesDisk()
	}
	for _, m := range n.machines {
		m.start(flags...)
	}
	m1.says(backups + " has backups of an earlier cluster")
	m2.Stop()
	must(t, os.RemoveAll(filepath.Join(m2.disk, "default.etcd", "member")))
	m2.ctl("restore", "--from", backups, "--data-dir", "default.etcd")
	m2.start(flags...)
	n.serves()
	n.has("m1 m2 m3", "")
	w.Stop()
}
