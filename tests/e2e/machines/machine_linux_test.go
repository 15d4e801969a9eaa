package machines

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/netns"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// machine has a name, an address, a disk, and a process of upkeep.
type machine struct {
	*proc.Member
	network *network
	space   *netns.Namespace
	etc     string // the directory that the machine has as /etc
	disk    string // working directory of all commands
	starts  int
}

// machine adds a machine to the network.
func (n *network) machine(name, address string) *machine {
	n.t.Helper()
	space, err := n.space.Attach(name)
	must(n.t, err)
	n.t.Cleanup(space.Close)
	dir := n.t.TempDir()
	m := &machine{
		Member: proc.Prepare(n.t, "unshare", name, "", ""), network: n, space: space,
		etc: filepath.Join(dir, "etc"), disk: filepath.Join(dir, name),
	}
	m.Setenv("ETCD_ELECTION_TIMEOUT", "5000") // as in proc.Steady
	must(n.t, os.Mkdir(m.etc, 0o700))
	must(n.t, os.Mkdir(m.disk, 0o700))
	must(n.t, os.WriteFile(filepath.Join(m.etc, "nsswitch.conf"), []byte("hosts: files\n"), 0o600)) // so no name is looked up elsewhere
	must(n.t, os.WriteFile(filepath.Join(m.etc, "join-token"), []byte("the secret of all machines"), 0o600))
	n.machines = append(n.machines, m)
	m.move(address)
	return m
}

// move gives the machine another address, also while it runs.
func (m *machine) move(address string) {
	m.network.t.Helper()
	must(m.network.t, m.space.IP("address flush dev eth0", "address add "+address+"/24 dev eth0"))
	m.network.name(m.Name, address)
}

// writeHosts writes /etc/hosts. As on Debian, the name of the machine itself has a loopback address there.
func (m *machine) writeHosts(addresses map[string][]string) {
	m.network.t.Helper()
	text := fmt.Sprintf("127.0.0.1 localhost\n127.0.1.1 %s\n", m.Name)
	for name, addresses := range addresses {
		for _, a := range addresses {
			if name != m.Name {
				text += a + " " + name + "\n"
			}
		}
	}
	must(m.network.t, os.WriteFile(filepath.Join(m.etc, "hosts"), []byte(text), 0o600))
}

// arguments returns the arguments with which the program unshare executes a command on this machine.
func (m *machine) arguments(command ...string) []string {
	script := `hostname "$1"; mount --bind "$2" /etc; cd "$3"; shift 3; exec "$@"`
	return append([]string{"--mount", "--uts", "sh", "-euc", script, "sh", m.Name, m.etc, m.disk}, command...)
}

// start starts upkeep with the given flags, and returns at once.
func (m *machine) start(flags ...string) {
	m.network.t.Helper()
	m.startProgram(proc.Build(m.network.t, "upkeep"), flags...)
}

func (m *machine) startProgram(path string, flags ...string) {
	m.network.t.Helper()
	m.starts++
	command := fmt.Sprintf(`echo "%s"; exec "$0" "$@"`, m.startLine())
	m.Only(m.arguments(append([]string{"sh", "-euc", command, path}, flags...)...)...)
	m.space.Inside(m.Launch)
}

func (m *machine) startLine() string { return fmt.Sprintf("--- start %d of %s ---", m.starts, m.Name) }

// log returns the output since the last start.
func (m *machine) log() string {
	_, after, _ := strings.Cut(m.Output(), m.startLine())
	return after
}

// says waits until the machine has printed the texts since its last start.
func (m *machine) says(texts ...string) {
	m.network.t.Helper()
	for _, text := range texts {
		wait.Until(m.network.t, fmt.Sprintf("%s prints %q", m.Name, text), func() bool { return strings.Contains(m.log(), text) })
	}
}

// serves waits until the machine serves clients.
func (m *machine) serves() {
	m.network.t.Helper()
	m.says("ready to serve client requests")
}

// ends waits until the process ends, and checks its exit code.
func (m *machine) ends(code int) {
	m.network.t.Helper()
	if got := m.WaitExit(); got != code {
		m.network.t.Errorf("the process on %s has ended with code %d, want %d", m.Name, got, code)
	}
}

// losesDisk ends the process and deletes all files of the machine.
func (m *machine) losesDisk() {
	m.network.t.Helper()
	m.Kill()
	must(m.network.t, os.RemoveAll(m.disk))
	must(m.network.t, os.Mkdir(m.disk, 0o700))
}

// ctl executes upkeepctl on this machine, and returns its output.
func (m *machine) ctl(args ...string) string {
	m.network.t.Helper()
	out, err := m.try(args...)
	if err != nil {
		m.network.t.Fatalf("%s: upkeepctl %s: %v\n%s", m.Name, strings.Join(args, " "), err, out)
	}
	return out
}

// whenHealthy is like ctl, but waits until the members have been connected for the 5 s that a change of the members requires.
func (m *machine) whenHealthy(args ...string) {
	m.network.t.Helper()
	wait.Until(m.network.t, "upkeepctl "+strings.Join(args, " ")+" succeeds", func() bool {
		out, err := m.try(args...)
		if err != nil && !strings.Contains(out, "etcdserver: unhealthy cluster") {
			m.network.t.Fatalf("%v\n%s", err, out)
		}
		return err == nil
	})
}

func (m *machine) try(args ...string) (string, error) {
	m.network.t.Helper()
	cmd := exec.Command("unshare", m.arguments(append([]string{proc.Build(m.network.t, "upkeepctl")}, args...)...)...)
	cmd.Env = append(os.Environ(), "ETCDCTL_COMMAND_TIMEOUT=1m", "ETCDCTL_DIAL_TIMEOUT=1m")
	var out []byte
	var err error
	m.space.Inside(func() { out, err = cmd.CombinedOutput() })
	return string(out), err
}
