package manual

import (
	"bufio"
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/netns"
)

//go:embed testdata/shell.sh
var prelude string

//go:embed testdata/installed.sh
var installed string

// network contains the machines of one page.
type network struct {
	t        *testing.T
	dir      string
	bridge   *netns.Namespace // also the namespace of the reader's machine
	machines map[string]*machine
	scripts  []string // each shell begins with these
	// witnesses has the witness of the reader's member under true, and that of the other machines under false.
	witnesses map[bool]*witness
}

func newNetwork(t *testing.T, scripts ...string) *network {
	return &network{
		t: t, dir: t.TempDir(), bridge: netns.Bridge(t, "10.0.0.254/24"), scripts: scripts,
		machines: map[string]*machine{}, witnesses: map[bool]*witness{},
	}
}

// machine returns the machine with a name such as m1, or the reader's machine for "". It creates the machine at the first call.
func (n *network) machine(name string) *machine {
	if m := n.machines[name]; m != nil {
		return m
	}
	space, address := n.bridge, "10.0.0."+strings.TrimPrefix(name, "m")
	if name != "" {
		var err error
		space, err = n.bridge.Attach(name)
		must(n.t, err)
		n.t.Cleanup(space.Close)
		must(n.t, space.IP("address add "+address+"/24 dev eth0"))
	}
	n.machines[name] = startMachine(n.t, space, filepath.Join(n.dir, cmp.Or(name, "reader")), n.scripts)
	return n.machines[name]
}

// machine is a shell in a directory that has the name of the machine.
type machine struct {
	t      *testing.T
	dir    string
	space  *netns.Namespace
	input  io.Writer
	output *os.File
	lines  *bufio.Reader
}

func startMachine(t *testing.T, space *netns.Namespace, dir string, scripts []string) *machine {
	proc.Build(t, "upkeepctl")
	programs := filepath.Dir(proc.Build(t, "upkeep"))
	must(t, os.MkdirAll(filepath.Join(dir, "etc"), 0o700))
	must(t, os.Symlink(programs, filepath.Join(dir, "bin")))
	output, w, err := os.Pipe()
	must(t, err)
	defer w.Close()
	cmd := exec.Command("bash", "--norc", "-s")
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, w, w
	cmd.Env = []string{
		"PATH=" + programs + ":" + filepath.Join(proc.Root(t), "bin", "peer") + ":" + os.Getenv("PATH"),
		"HOME=" + dir, "TMPDIR=" + dir, "TZ=UTC", "checkout=" + proc.Root(t),
		"ETCD_ELECTION_TIMEOUT=5000", "ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m", // so that a busy machine changes no result
	}
	// The shell gets its own host name and /etc/hosts. It is the first process of a PID namespace, so all servers end with it.
	cmd.SysProcAttr = child.Attributes(true)
	cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS
	cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS
	input, err := cmd.StdinPipe()
	must(t, err)
	space.Inside(func() { err = cmd.Start() })
	must(t, err)
	m := &machine{t: t, space: space, dir: dir, input: input, output: output, lines: bufio.NewReader(output)}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		output.Close()
		if log, err := os.ReadFile(filepath.Join(dir, "server.log")); err == nil && t.Failed() {
			t.Logf("the log of the server on %s ends with\n%s", filepath.Base(dir), log[max(0, len(log)-3000):])
		}
	})
	for _, script := range scripts {
		if printed, ok := m.execute(script); !ok {
			t.Fatalf("a script in testdata failed:\n%s", printed)
		}
	}
	return m
}

// startsServer matches the commands that run until they are stopped.
var startsServer = regexp.MustCompile(`^(bin/)?upkeep( local)?( --|$)[^|]*$`)

// endMark and the exit status follow the output of each command.
const endMark = "--- end of command "

// run runs a command of a page. It returns the output, and reports whether the command has succeeded.
func (m *machine) run(command string) (printed string, ok bool) {
	m.t.Helper()
	if startsServer.MatchString(command) {
		command = "serve " + command
	}
	return m.execute(strings.NewReplacer("/etc/upkeep", m.dir+"/etc", "/var/lib/upkeep", m.dir+"/data").Replace(command))
}

// execute is like run, but passes the command to the shell unchanged.
func (m *machine) execute(command string) (printed string, ok bool) {
	m.t.Helper()
	// The command must not read the input of the shell, which contains the commands.
	_, err := fmt.Fprintf(m.input, "{ %s\n} </dev/null; echo \"%s$?\"\n", command, endMark)
	must(m.t, err)
	must(m.t, m.output.SetReadDeadline(time.Now().Add(patience)))
	for {
		line, err := m.lines.ReadString('\n')
		if err != nil {
			m.t.Fatalf("%s did not end: %v; it has printed\n%s", command, err, printed)
		}
		text, status, ended := strings.Cut(line, endMark)
		if printed += text; ended {
			return printed, status == "0\n"
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
