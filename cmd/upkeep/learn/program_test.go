package learn

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// learner returns a command that runs upkeep learn, and its temporary directory.
func learner(t *testing.T, args ...string) (cmd *exec.Cmd, dir string) {
	t.Helper()
	proc.Build(t, "upkeepctl")
	dir = t.TempDir()
	cmd = exec.Command(proc.Build(t, "upkeep"), append([]string{"learn", "--base-port", strconv.Itoa(basePort(t))}, args...)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, "NO_COLOR=1", "UPKEEP_HISTORY=")
	return cmd, dir
}

func isEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("files remain in the temporary directory: %v, %v", left, err)
	}
}

func TestThroughAPipe(t *testing.T) {
	cmd, dir := learner(t, "1")
	cmd.Stdin = strings.NewReader(strings.Join([]string{
		"", "c", "upkeepctl put k one", "", "upkeepctl get nothing", "", "help", "", "8", "back", "", "3", "10", "", "", "", "",
	}, "\n"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v", err)
	}
	rest := string(out)
	for _, want := range []string{
		"Lab 1.1: Three numbers", "1/7 Read", "2/7 Predict", "a to d? c", "You predict: 3", "$ upkeepctl put k one", "OK", "$ upkeepctl put other one",
		"You can also enter other commands", "\"Version\" : 2", "You predicted: 3. The result is: 2.", "5/7 Answer", "No. That counts all changes", "4/7 See", "Right: 3.", "Right: 10.",
		"7/7 See", "WriteTxn.Put in mvcc/write.go",
	} {
		_, behind, found := strings.Cut(rest, want)
		if !found {
			t.Fatalf("%q is missing or out of order in\n%s", want, out)
		}
		rest = behind
	}
	for line := range strings.Lines(string(out)) {
		if columns := columnsOf(strings.TrimRight(line, "\n")); columns > mostColumns {
			t.Errorf("%d columns: %s", columns, line)
		}
	}
	isEmpty(t, dir)
}

// TestLeftEarly checks that nothing remains on the disk if the input ends before the lab does.
func TestLeftEarly(t *testing.T) {
	for _, input := range []string{"\n", "quit\n"} {
		cmd, dir := learner(t, "1")
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		if exit := new(exec.ExitError); !errors.As(err, &exit) || exit.ExitCode() != 1 {
			t.Errorf("%v\n%s", err, out)
		}
		isEmpty(t, dir)
	}
}

// TestOnATerminal runs a lab on a narrow terminal and ends it with Ctrl-C.
func TestOnATerminal(t *testing.T) {
	cmd, dir := learner(t, "1")
	cmd.Env = append(cmd.Env, "TERM=xterm")
	screen, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 20, Cols: 50})
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	var shown bytes.Buffer
	await := func(text string) {
		t.Helper()
		buffer := make([]byte, 4096)
		for !strings.Contains(shown.String(), text) {
			n, err := screen.Read(buffer)
			shown.Write(buffer[:n])
			if err != nil {
				t.Fatalf("no %q: %v\n%s", text, err, shown.String())
			}
		}
	}
	timeout := time.AfterFunc(5*time.Minute, func() { cmd.Process.Kill() })
	defer timeout.Stop()
	await("[Enter]")
	fmt.Fprint(screen, "\r")
	await("a to d?")
	fmt.Fprint(screen, "b\r")
	await("$ upkeepctl put k one")
	for line := range strings.Lines(shown.String()) {
		line = strings.NewReplacer("\x1b[?2004h", "", "\x1b[?2004l", "", "\r", "", "\n", "").Replace(line)
		if !strings.HasPrefix(line, "export") && !strings.HasPrefix(line, "http") && columnsOf(line) > 50 {
			t.Errorf("wider than the terminal: %q", line)
		}
	}

	// The first Ctrl-C ends the typed command, and two more end the lab.
	fmt.Fprint(screen, "upkeepctl watch typed --rev=1\r")
	_, address, _ := strings.Cut(shown.String(), "ETCDCTL_ENDPOINTS=")
	put := exec.Command(proc.Build(t, "upkeepctl"), "put", "typed", "seen", "--command-timeout=1m", "--endpoints", strings.Fields(address)[0])
	if out, err := put.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	await("seen")
	shown.Reset()
	fmt.Fprint(screen, "\x03")
	await("$ upkeepctl put k one")
	fmt.Fprint(screen, "pu\tk one\r") // counts as the command of the lab
	await("(you have done this)")
	_, after, _ := strings.Cut(shown.String(), "(you have done this)")
	shown.Reset()
	shown.WriteString(after)
	await("[Enter]")
	fmt.Fprint(screen, "\x03\x03")
	_, _ = io.Copy(&shown, screen) // returns an error when the program ends
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 130 {
		t.Errorf("after Ctrl-C: %v\n%s", err, shown.String())
	}
	isEmpty(t, dir)
}

// TestRescue repairs a cluster in the shell of a mission, on a terminal.
func TestRescue(t *testing.T) {
	report := filepath.Join(t.TempDir(), "report")
	cmd, dir := learner(t, "--report", report, "rescue", "stuck")
	screen, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 40, Cols: 100})
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	timeout := time.AfterFunc(5*time.Minute, func() { cmd.Process.Kill() })
	defer timeout.Stop()
	var shown bytes.Buffer
	for _, step := range []struct{ await, types string }{
		// The command "yes busy" prints "busy" until Ctrl-C. Wait for this word twice before Ctrl-C, because the
		// terminal first shows the typed command itself.
		{"rescue$ ", "member status\r"}, {"leader", "member heal\r"}, {"not possible", "yes busy\r"},
		{"busy\r\nbusy", "\x03"},
		{"rescue$ ", "before=$rev; write 2 k; echo more=$((rev - before)); rev=1; write 1 k; echo own=$rev\r"},
		{"more=2", ""}, {"own=1", "sleep 300 & kill %1; wait $!; echo job=$?\r"}, {"job=143", "kill 1; start 1\r"},
		{"m1 was killed", ""}, {"m1 serves clients", ""},
		{"rescue$ ", "help; etcdctl put k 1 2\r"}, {"member goals", ""}, {"put k '1 2'", ""},
		{"rescue$ ", "put k a b; put k 'c d'; get k; member list; defrag; defrag 1\r"},
		{"put k 'a b'", ""}, {"k\r\nc d", ""}, {"started, m1", ""}, {"of one member", ""}, {"defragmented m1", ""},
		{"rescue$ ", "compact; disarm; advance 1s; defrag --cluster; snapshot; cut 2; echo a:b:c | cut -d: -f1,3\r"},
		{"was compacted", ""}, {"nothing to disarm", ""}, {"1s passed", ""}, {"Finished defragmenting", ""},
		{"type snapshot save", ""}, {"cut is not possible", ""}, {"a:c", ""},
		{"rescue$ ", "etcdctl get packing/next; upkeepctl del packing/next\r"},
		{"Type exit to read what happened", "quit\r"},
		{"The cluster is well again.", ""}, {"A quick way to repair it", ""}, {"upkeepctl del packing/next", ""},
	} {
		buffer := make([]byte, 4096)
		for !strings.Contains(shown.String(), step.await) {
			n, err := screen.Read(buffer)
			shown.Write(buffer[:n])
			if err != nil {
				t.Fatalf("no %q: %v\n%s", step.await, err, shown.String())
			}
		}
		_, after, _ := strings.Cut(shown.String(), step.await)
		shown.Reset()
		shown.WriteString(after)
		fmt.Fprint(screen, step.types)
	}
	_, _ = io.Copy(io.Discard, screen) // returns an error when the program ends
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	isEmpty(t, dir)
	text, err := os.ReadFile(report)
	if want := `{"mission":"stuck","title":"The packers have nothing to do","finished":"`; err != nil || !strings.HasPrefix(string(text), want) || !strings.HasSuffix(string(text), `"skipped":0}`+"\n") {
		t.Errorf("the report is %s, %v", text, err)
	}
}

func TestCheckOfMissionSucceeds(t *testing.T) {
	cmd, _ := learner(t, "--yes", "rescue", "stuck")
	proc.Run(t, cmd)
}

// TestChoiceThatBeginsWithACommand checks that the beginning of a choice answers the question, and is not run.
func TestChoiceThatBeginsWithACommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "lab.md")
	text := "# Order\n## Answer\nWhat helps?\n- wait\n  else: No.\n- compact the history\n\nanswer: b\nwhy: So.\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd, _ := learner(t, file)
	cmd.Stdin = strings.NewReader("status\ncompact\n")
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("leader")) || !bytes.Contains(out, []byte("Right: compact the")) {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestPageAndTerminal checks that the terminal follows the actions on the page.
func TestPageAndTerminal(t *testing.T) {
	cmd, dir := learner(t, "1")
	keys, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	await := func(part string) string {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), part) {
				return lines.Text()
			}
		}
		t.Fatalf("no %q", part)
		return ""
	}
	origin, token, _ := strings.Cut(await("#token="), "/#token=")
	await("1/7 Read")
	for _, call := range []struct{ path, body, shows string }{
		{"/lab/run", "{}", "2/7 Predict"}, {"/lab/answer", `{"answer":"3"}`, "You predict: 3"}, {"/lab/run", "{}", "4/7 See"},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, origin+call.path, strings.NewReader(call.body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set(control.TokenHeader, token)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", call.path, response.Status)
		}
		await(call.shows)
	}
	keys.Close()
	_, _ = io.Copy(io.Discard, out)
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("after the end of the input: %v", err)
	}
	isEmpty(t, dir)
}

func TestRefusals(t *testing.T) {
	mistaken := filepath.Join(t.TempDir(), "mine.md")
	if err := os.WriteFile(mistaken, []byte("# Mine\n\n## Do\n\n$ upkeepctl get k\n$ awk k\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	taken, err := net.Listen("tcp", ports.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	var all sync.WaitGroup
	for _, c := range []struct {
		args, tmp string
		code      int
		want      string
	}{
		{"99", "", 1, "upkeep learn: there is no lab or chapter 99"},
		{"--yes 13", "", 1, "upkeep learn: there is no lab or chapter 13"},
		{"--check 3", "", 0, "3.1: "},
		{"rescue", "", 0, "upkeep learn rescue full"},
		{"rescue empty", "", 1, `there is no mission "empty"; the missions are damaged, full,`},
		{"--check oversized", "", 0, "no mistakes found"},
		{"oversize", "", 1, "lists the labs and the missions"},
		{"--processes 7.2", "", 1, "this lab needs virtual time"},
		{"nosuch.md", "", 1, "open nosuch.md: no such file"},
		{"1 2", "", 2, "only one lab can run at a time"},
		{"--nosuch 1", "", 2, "flag provided but not defined: --nosuch"},
		{"--check " + mistaken, "", 1, "mine.md:6: unknown command \"awk\""},
		{"--check 1", "", 0, "no mistakes found"},
		{"--scenes 3", "", 2, "cannot be combined with a lab"},
		{"--scenes --yes", "", 2, "--yes is for labs"},
		{"--save pages", "", 2, "--save needs --scenes"},
		{"--scenes --save=", "", 2, "--save needs the name of a directory"},
		{"--help", "", 0, "upkeep learn [flags] 2.1"},
		{"--check 2.1", "", 0, "no mistakes found"},
		{"2.9", "", 1, "there is no lab or chapter 2.9"},
		{"--browser 3", "", 2, "cannot be combined with a lab"},
		{"--browser --scenes", "", 2, "leave out --scenes"},
		{"--yes 1 --base-port=" + port, "", 1, "port " + port + " is in use by process"},
		{"--yes 1", "/no/such/directory", 1, "set TMPDIR to a writable directory"},
		{"--yes --etcd=/no/such/etcd 1", "", 1, "no such file"},
		{"--yes --etcd=/bin/false 1", "", 1, "m1 does not serve clients"},
	} {
		cmd, dir := learner(t, strings.Fields(c.args)...)
		if c.tmp != "" {
			cmd.Env = append(cmd.Env, "TMPDIR="+c.tmp)
		}
		all.Go(func() {
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != c.code || !strings.Contains(string(out), c.want) {
				t.Errorf("upkeep learn %s: exit code %d, want %d and %q\n%s", c.args, code, c.code, c.want, out)
			}
			isEmpty(t, dir)
		})
	}
	all.Wait()
	t.Setenv("PATH", t.TempDir())
	// findPrograms must not find anything: PATH names an empty directory, and the directory of the test binary has no programs.
	if found, err := findPrograms(); err == nil {
		t.Errorf("programs in an empty PATH: %v", found)
	}
	if err := checkRoom(t.TempDir(), 1<<60); err == nil || !strings.Contains(err.Error(), "set TMPDIR to a directory with more space") {
		t.Errorf("no room: %v", err)
	}
}
