package ctl

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

const stepDeadline = 2 * time.Minute

// upkeepctl is the path of the program under test. It is built once.
var upkeepctl string

func TestMain(m *testing.M) {
	if os.Getenv(inShell) != "" {
		if err := serveShell(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	program, err := proc.Program("upkeepctl")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	upkeepctl = program
	code := m.Run()
	if code == 0 && wholeRun() {
		if left := compared.gaps(); len(left) > 0 {
			fmt.Fprintf(os.Stderr, "--- FAIL: not compared by any test:\n    %s\n", strings.Join(left, "\n    "))
			code = 1
		}
	}
	os.Exit(code)
}

// addresses holds the URLs of a cluster, so that a second cluster can use the same ones.
type addresses struct{ client, peer []string }

func freeAddresses(t *testing.T, members int) addresses {
	t.Helper()
	var a addresses
	for range members {
		a.client = append(a.client, ports.Address(t))
		a.peer = append(a.peer, ports.Address(t))
	}
	return a
}

func (a addresses) endpoints() string { return strings.Join(a.client, ",") }

// peerURLs returns the URLs under which members are known to each other. Member IDs are derived from them. A single
// member needs no real peer URL, so it gets a fixed one and has the same ID in every run.
func (a addresses) peerURLs() []string {
	if len(a.peer) == 1 {
		return []string{"http://127.0.0.1:1"}
	}
	var urls []string
	for _, address := range a.peer {
		urls = append(urls, "http://"+address)
	}
	return urls
}

// startEtcd starts a new etcd cluster and returns the function that stops it.
func startEtcd(t *testing.T, a addresses) (stop func()) {
	t.Helper()
	return startServers(t, proc.Peer(t, "etcd"), a)
}

// startUpkeep is like startEtcd, but starts Upkeep. The members have the same IDs as etcd members with the same
// addresses.
func startUpkeep(t *testing.T, a addresses) (stop func()) {
	t.Helper()
	return startServers(t, proc.Build(t, "upkeep"), a)
}

func startServers(t *testing.T, program string, a addresses) (stop func()) {
	t.Helper()
	return startCluster(t, program, a).Kill
}

// startCluster is like startServers, but returns the members.
func startCluster(t *testing.T, program string, a addresses) *proc.Cluster {
	t.Helper()
	// The IDs in the recordings are derived from etcd's default token.
	c := proc.PrepareCluster(t, program, a.peerURLs(), "--initial-cluster-token", "etcd-cluster",
		"--log-level", "error", "--unsafe-no-fsync", "--bcrypt-cost", "4")
	for i, m := range c.Members {
		m.ClientURL = "http://" + a.client[i]
		m.Append("--listen-client-urls", m.ClientURL, "--advertise-client-urls", m.ClientURL, "--listen-peer-urls", "http://"+a.peer[i])
	}
	c.Restart()
	return c
}

// waitStorageVersion waits until the database of a member has the version of the cluster. Members check this every 4 s.
func waitStorageVersion(t *testing.T, address string) {
	t.Helper()
	wait.ForSuccess(t, "the storage version", func() error {
		_, status := proc.Post(t, "http://"+address+"/v3/maintenance/status", "application/json", "{}")
		if !strings.Contains(status, `"storageVersion":"3.7.0"`) {
			return fmt.Errorf("the member at %s does not have storage version 3.7.0 yet: %s", address, status)
		}
		return nil
	})
}

// step is one command line for both tools.
type step struct {
	args  string // split at spaces; '...' quotes a word; $NAME is a captured value
	stdin string // empty for /dev/null
	env   []string
	// until is the last output of a command that does not end on its own. When it appears, the test closes the input of
	// the command or kills it.
	until string
	// capture is a regular expression with a named group. Later steps can use the text that the group matches as $NAME,
	// where NAME is the name of the group. The text is masked in all output.
	capture string
	// usage compares only the first line of stderr. The rest is the help text, which may differ.
	usage bool
	// queue masks keys and revisions: the keys end with lease IDs chosen by the server, and the revisions depend on
	// timing.
	queue bool
	// unordered ignores the order of members, which depends on IDs chosen by the server.
	unordered bool
	// versions masks the cluster version while it changes.
	versions bool
	// asEtcdctl starts upkeepctl under the name etcdctl, for the command lines that it refuses only then.
	asEtcdctl bool
}

type result struct {
	stdout, stderr string
	code           int
}

// session runs steps with one tool.
type session struct {
	t        *testing.T
	program  string
	env      []string
	captured map[string]string
	everSeen []string // all captured values, which are masked
	dir      string   // working directory; steps can use it as $DIR
	shell    *shell   // process that runs upkeepctl command lines; nil until it is needed
	server   string   // address of the server, which is masked; empty if both tools use the same server
}

func newSession(t *testing.T, program string, env ...string) *session {
	return &session{t: t, program: program, env: env, captured: map[string]string{}, dir: t.TempDir()}
}

var variable = regexp.MustCompile(`\$[A-Z]+\b`)

func (s *session) words(line string) []string {
	line = variable.ReplaceAllStringFunc(line, func(name string) string {
		if name == "$DIR" {
			return s.dir
		}
		value, ok := s.captured[name[1:]]
		if !ok {
			s.t.Fatalf("%s is used but not captured: %s", name, line)
		}
		return value
	})
	return splitQuoted(line)
}

// splitQuoted splits a line at spaces outside single quotes.
func splitQuoted(line string) []string {
	var words []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	return words
}

func (s *session) run(st step) result {
	s.t.Helper()
	// A command spends most of its processor time on starting the Go runtime. That time is shorter without garbage
	// collection and with one processor.
	environ := append(append(append(os.Environ(), "GOGC=off", "GOMAXPROCS=1"), s.env...), st.env...)
	var r result
	// Commands normally run in the shell, which is a single process. --debug turns on gRPC's log for the rest of the
	// process, so a command with this flag gets its own process.
	ownProcess := st.asEtcdctl || strings.Contains(st.args, "--debug")
	if s.program == upkeepctl && st.until == "" && !ownProcess && !longrun.Asked(s.t) {
		if s.shell == nil {
			s.shell = startShell(s.t, s.dir)
		}
		r = s.shell.run(s.t, call{Args: s.words(st.args), Env: environ, Stdin: st.stdin})
	} else {
		r = s.runProcess(st, environ)
	}
	if st.capture != "" {
		pattern := regexp.MustCompile(st.capture)
		match := pattern.FindStringSubmatch(r.stdout)
		if match == nil {
			s.t.Fatalf("%s %s: the output does not match %s: %q, stderr %q", filepath.Base(s.program), st.args, st.capture, r.stdout, r.stderr)
		}
		s.captured[pattern.SubexpNames()[1]] = match[1]
		s.everSeen = append(s.everSeen, match[1])
	}
	return r
}

func (s *session) runProcess(st step, environ []string) result {
	s.t.Helper()
	cmd := exec.Command(s.program, s.words(st.args)...)
	if st.asEtcdctl {
		cmd.Args[0] = "etcdctl"
	}
	cmd.Env = environ
	cmd.Dir = s.dir
	var stderr proc.Buffer
	cmd.Stderr = &stderr

	var input io.WriteCloser
	if st.stdin != "" || st.until != "" {
		var err error
		if input, err = cmd.StdinPipe(); err != nil {
			s.t.Fatal(err)
		}
	}
	p := proc.Spawn(s.t, cmd)
	if input != nil {
		// A tool that rejects its arguments does not read its input, so writing may fail.
		_, _ = io.WriteString(input, st.stdin)
		if st.until == "" {
			input.Close()
		}
	}
	if st.until != "" {
		wait.Until(s.t, st.args+" prints "+st.until, func() bool {
			return p.Ended() || strings.Contains(p.Output(), st.until) || strings.Contains(stderr.String(), st.until)
		})
		// A command with -i ends when its input is closed. Any other command is killed.
		input.Close()
		if !slices.Contains(cmd.Args, "-i") {
			p.Kill()
		}
	}
	code := p.WaitExit()
	return result{p.Output(), stderr.String(), code}
}
