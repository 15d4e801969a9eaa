package local

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// developer types commands in a directory of its own.
type developer struct {
	t       *testing.T
	dir     string
	environ []string
}

// newDeveloper also stops the cluster that a test leaves in the background.
func newDeveloper(t *testing.T) *developer {
	t.Parallel()
	proc.Needs(t, "bash")
	proc.Build(t, "upkeepctl")
	d := &developer{t: t, dir: filepath.Join(t.TempDir(), "it's $mine")}
	d.environ = append(os.Environ(), "PATH="+filepath.Dir(proc.Build(t, "upkeep"))+":"+os.Getenv("PATH"),
		"TMPDIR="+t.TempDir(), "port="+basePort(t), "ETCD_ELECTION_TIMEOUT=5000", "ETCD_UNSAFE_NO_FSYNC=true",
		"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m")
	wantError(t, nil)(nil, os.Mkdir(d.dir, 0o700))
	t.Cleanup(func() { d.run("upkeep local stop") })
	return d
}

func basePort(t *testing.T) string {
	return strconv.Itoa(ports.FreeWith(t, 1, 2, 3, 10, 11, 12, 13, 20, 21, 22, 23))
}

func (d *developer) command(script string) *exec.Cmd {
	const ctl = `ctl() (unset ETCDCTL_ENDPOINTS; eval "$(upkeep local env)"; : "${ETCDCTL_ENDPOINTS:?}"; upkeepctl "$@")`
	cmd := exec.Command("bash", "-ec", ctl+"\n"+script)
	cmd.Dir, cmd.Env = d.dir, d.environ
	return cmd
}

// exits runs a script, and checks its exit code, and that its output matches the patterns in their order.
func (d *developer) exits(code int, script string, patterns ...string) string {
	d.t.Helper()
	p := proc.Spawn(d.t, d.command(script))
	if got := p.WaitExit(); got != code {
		d.t.Fatalf("%s: exit code %d, want %d\n%s", script, got, code, p.Output())
	}
	for _, pattern := range patterns {
		p.Await(pattern)
	}
	return p.Output()
}

func (d *developer) run(script string, patterns ...string) string {
	d.t.Helper()
	return d.exits(0, script, patterns...)
}

// eventually repeats a script until it succeeds.
func (d *developer) eventually(script string) {
	d.t.Helper()
	wait.ForSuccess(d.t, script, func() error { return d.command(script).Run() })
}

// After `make build`, the programs are in bin, and not in PATH. The commands that they suggest must work there.
func TestSuggestedCommandsInACheckout(t *testing.T) {
	d := newDeveloper(t)
	d.run(`ln -s "$(dirname "$(command -v upkeep)")" bin`)
	d.exits(1, "bin/upkeep local status", "start it with: bin/upkeep local start")
	d.run("bin/upkeep local start --members 1 --base-port $port", `\$\(bin/upkeep local env\)`, "bin/upkeep local stop")
	d.run("bin/upkeep learn", "bin/upkeep learn 1.1")
}

func TestBackground(t *testing.T) {
	d := newDeveloper(t)
	d.exits(1, "upkeep local status", "no cluster is running in upkeep-local; start it with: upkeep local start")
	const start = "upkeep local start --base-port $port -- --quota-backend-bytes=16777216"
	first := d.run("mkdir upkeep-local; touch upkeep-local/.gitkeep; "+start+" & "+start+"; wait $!", "already running")
	d.run("ctl put 'a b' v; upkeep local expect 'a b'", "is expected to stay")
	d.exits(1, "upkeep local start --fresh", "already running, and is unchanged")
	d.exits(1, "upkeep local --fresh", "already running, and is unchanged")
	d.exits(1, "upkeep local kill 2 7", "there is no member 7")
	d.run("upkeep local kill follower; upkeep local start follower", `m\d was killed`, `m\d serves clients`)
	d.run("upkeep local remove 2; upkeep local alarm nospace; upkeep local stop 3", "m3 has stopped")
	d.exits(1, "upkeep local start", "the cluster has no quorum: m3 is stopped")
	follower := proc.Spawn(t, d.command("exec upkeep local logs 1 --follow"))
	follower.Await("ready to serve")
	d.run("upkeep local stop; upkeep local stop", "the cluster has stopped", "no cluster is running")
	if follower.Await("m1 has stopped"); follower.WaitExit() != 0 || strings.Contains(follower.Output(), "m3 │") {
		t.Error(follower.Output())
	}

	console := regexp.MustCompile(`http://\S+#token=\w+`).FindString(first)
	again := d.run("upkeep local start", "A cluster of 2", "m1 │", "m3 │", "=16777216", "Alarm NOSPACE")
	if !strings.Contains(again, "  "+console+"\n") && isFree(strings.Split(console, "/")[2]) {
		t.Errorf("the console is no longer at %s:\n%s", console, again)
	}
	d.run("ctl endpoint status -w json", `"dbSizeQuota":16777216`)
	d.run("upkeep local stop; upkeep local start --; ctl endpoint status -w json", `"dbSizeQuota":2147483648`)
	if _, err := exec.LookPath("git"); err == nil {
		d.run("git init -q 2>/dev/null; git status --porcelain -uall", `^\?\? upkeep-local/.gitkeep\n$`)
	}
}

func isFree(address string) bool {
	l, err := net.Listen("tcp", address)
	return err == nil && l.Close() == nil
}

// TestNewMembersKeepTheData changes the ports, the size and the security of a cluster that was killed. Only the logs
// have its last write, and that of the first member does not.
func TestNewMembersKeepTheData(t *testing.T) {
	d := newDeveloper(t)
	d.run(`ETCD_BACKEND_BATCH_INTERVAL=1h upkeep local start --base-port $port; ctl put k old
		upkeep local lead 2; upkeep local kill 1; ctl put k new; upkeep local kill 2 3; upkeep local stop`)
	d.run("upkeep local start --tls --base-port "+basePort(t)+"; ctl get k; ctl get k --rev 2",
		"the data of m[23]", "A cluster of 3", "k\nnew", "k\nold")
	d.run("upkeep local kill 1 2; upkeep local wipe 1 2; upkeep local stop")
	d.exits(1, "upkeep local start --members 2", "unchanged: only 1 of 3 voters have data", "--force-new-cluster")
	d.run("upkeep local start -- --force-new-cluster; ctl get k; ctl member list | grep -c started", "k\nnew\n3\n")
	d.run("upkeep local stop; upkeep local start --members 1; ctl get k; upkeep local stop", "A cluster of 1", "k\nnew")

	cmd := d.command("exec upkeep local --json --data-dir upkeep-local")
	input := must[io.WriteCloser](t)(cmd.StdinPipe())
	program := proc.Spawn(t, cmd)
	program.Await(`"endpoints"`)
	d.run("ctl put k newer")
	if input.Close(); program.WaitExit() != 0 {
		t.Error(program.Output())
	}
	d.run("upkeep local exec --data-dir upkeep-local -- upkeepctl get k", "k\nnewer")
}

// TestStopAfterCrash checks that the files of a crashed cluster stop nothing else, and that a cluster ends with its
// directory.
func TestStopAfterCrash(t *testing.T) {
	d := newDeveloper(t)
	crashed := proc.Spawn(t, d.command("exec upkeep local --members 1 --data-dir crashed --base-port "+basePort(t)))
	crashed.Await("Ctrl-C stops all")
	crashed.Kill()
	d.run("upkeep local start --virtual --members 1 --base-port $port")
	d.exits(1, `url=$(<upkeep-local/control-url) old=$(<crashed/control-url)
		UPKEEP_CONTROL=${url%/*}/${old##*/} upkeep local stop`, "does not answer")
	d.run("cp upkeep-local/control-url crashed; upkeep local stop --data-dir crashed; upkeep local advance 1m",
		"no cluster is running in crashed", "1m0s passed")
	d.run("rm -r upkeep-local")
	d.eventually(`[ -z "$(ls "$TMPDIR")" ]`)
}

func TestExec(t *testing.T) {
	d := newDeveloper(t)
	const exec = "upkeep local exec --members 1 "
	d.exits(7, "echo v | UPKEEPCTL_ENDPOINTS=127.0.0.1:$port "+exec+
		"--tls -- sh -c 'upkeepctl put k && upkeepctl snapshot save s.db; exit 7'", "^OK")
	for _, flags := range []string{"--virtual --tls", "--like etcd"} {
		d.run(exec+flags+` --from s.db -- --quota-backend-bytes=16777216 -- sh -ec '
			upkeepctl get k; upkeepctl endpoint status -w json; upkeep local kill leader; upkeep local logs'`,
			"^k\nv", `"dbSizeQuota":16777216`, "m1 was killed", "ready to serve")
	}
	d.exits(127, exec+"-- no-such-program", "not found")
	d.exits(128+9, exec+"--virtual -- sh -c 'kill -9 $$'", "^$")
	d.exits(5, exec+`--virtual -- sh -c 'trap "upkeepctl put k v; exit 5" TERM; kill $PPID
		while sleep 0.1; do :; done'`, "OK")
	for _, mode := range []string{"exec", "--explore"} {
		d.exits(1, "UPKEEP_ETCD=/nonexistent upkeep local --virtual "+mode+" -- true", "UPKEEP_ETCD")
	}
	d.run(`ls -A "$TMPDIR"; ls -A`, "^s.db\n$")
}

func TestExecOnEtcd(t *testing.T) {
	for _, name := range []string{"etcd", "etcd-3.6", "etcd-3.5"} {
		t.Run(name, func(t *testing.T) {
			d := newDeveloper(t)
			d.environ = append(d.environ, "UPKEEP_ETCD="+proc.Peer(t, name))
			d.run("upkeep local exec --virtual --members 1 -- sh -ec 'upkeepctl put k v; upkeep local logs'",
				"OK", "starting an etcd server")
		})
	}
}

func TestPipedCommands(t *testing.T) {
	d := newDeveloper(t)
	const local = " | upkeep local --members 1 --base-port $port"
	d.run(`printf 'status\nreset\nreset\nquit\n'`+local, "leader", "the cluster is empty")
	d.exits(1, `printf 'statsu\nquit\n'`+local, `the command "statsu" has failed`)
	d.exits(1, "echo kill 7"+local+" --virtual", `the command "kill 7" has failed`)
}

// TestSourceSurvivesFailedStart checks that the next run has the data of --from if the first one has failed to start.
func TestSourceSurvivesFailedStart(t *testing.T) {
	d := newDeveloper(t)
	taken := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	d.run("upkeep local exec --members 1 -- sh -ec 'upkeepctl put k v; upkeepctl snapshot save s.db'")
	d.exits(1, "upkeep local start --members 1 --base-port $port --from s.db --console-port "+
		strconv.Itoa(taken.Addr().(*net.TCPAddr).Port), "--console-port")
	d.run("upkeep local start; ctl get k", "k\nv")
}
