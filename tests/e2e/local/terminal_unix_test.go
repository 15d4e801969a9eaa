//go:build unix

package local

import (
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// terminal is an interactive shell with job control.
type terminal struct {
	t      *testing.T
	keys   io.Writer
	output proc.Buffer
}

func (d *developer) openTerminal() *terminal {
	shell := d.command("PS1='ready> ' HISTFILE= UPKEEP_HISTORY= exec bash --norc --noediting -i")
	screen := must[*os.File](d.t)(pty.StartWithSize(shell, &pty.Winsize{Rows: 50, Cols: 200}))
	term := &terminal{t: d.t, keys: screen}
	go func() { _, _ = io.Copy(&term.output, screen) }() // ends with the last process of the terminal
	d.t.Cleanup(func() {
		_ = shell.Process.Signal(syscall.SIGHUP) // the shell passes it on to its jobs
		screen.Close()
		_ = shell.Wait()
	})
	return term
}

// types presses keys, and waits until the output that follows has the given texts, in their order.
func (term *terminal) types(keys string, want ...string) {
	term.t.Helper()
	before := len(term.output.String())
	fmt.Fprint(term.keys, keys)
	wait.ForSuccess(term.t, fmt.Sprintf("%q", want), func() error {
		shown := term.output.String()[before:]
		rest := shown
		for _, text := range want {
			var found bool
			if _, rest, found = strings.Cut(rest, text); !found {
				return fmt.Errorf("after %q, the terminal shows\n%s", keys, shown)
			}
		}
		return nil
	})
}

// enters types a line at the prompt of upkeep local, and waits for a text and for the next prompt.
func (term *terminal) enters(line, want string) {
	term.t.Helper()
	before := len(term.output.String())
	term.types(line+"\r", want)
	wait.ForSuccess(term.t, "the prompt", func() error {
		_, after, _ := strings.Cut(term.output.String()[before:], line+"\r\n")
		if !strings.HasSuffix(after, "upkeep> ") {
			return fmt.Errorf("after %q, the terminal shows\n%s", line, after)
		}
		return nil
	})
}

// TestPrompt follows a newcomer through the first minutes. A script starts the cluster, as make does.
func TestPrompt(t *testing.T) {
	// An election among processes would take seconds, so their leader hands over.
	for flags, fault := range map[string]string{"--tls": "stop", "--virtual --clock 10": "kill"} {
		t.Run(flags, func(t *testing.T) {
			d := newDeveloper(t)
			term := d.openTerminal()
			term.types("sh -c 'upkeep local --base-port $port "+flags+"; echo status=$?'\n", "Ctrl-C stops all")
			for _, step := range [][2]string{
				{`put greeting "hello, world"`, "OK"},
				{"get greeting", "greeting\r\nhello, world\r\n"},
				{"maintenance status", "nothing is under maintenance"},
				{"defrag", "m2 was defragmented, from "},
				{"defrag --cluster", "Finished defragmenting"},
				{"snapshot save 'my backup.db'", "Snapshot saved at my backup.db"},
				{"alarm nospace 2", "The alarm NOSPACE of m2 is raised"},
				{"alarm list", "alarm:NOSPACE"},
				{"write 2 k", "put 1 was refused"},
				{"alarm disarm", "The alarm NOSPACE of m2 is cleared."},
				{"etcdctl compact $rev", "compacted revision 2"},
				{"put greeting good bye", "put greeting 'good bye'"},
				{"status", "KiB"},
				{"lead 1", "m1"},
				{fault + " leader", " leads now (term "},
				{"write 2 k 1KB", "2 puts were acknowledged"},
			} {
				term.enters(step[0], step[1])
			}
			d.run("test -s 'my backup.db'")
			term.types("watch greeting --rev 2\r", "PUT")
			term.types("\x03", "upkeep> ")
			term.enters("watch greeting --rev 3 &", "kill %1")
			// The job prints line by line, so the OK of the put and the next prompt can come between its lines.
			term.types("put gree\tagain\r", "PUT", "greeting", "again")
			term.types("kill %1; wait; echo ended=$?\r", "ended=0")
			term.types("lease ti\t", "timetolive ")
			term.types("\x03", "upkeep> ")
			term.types("put a 1\rget a\r", "a\r\n1\r\n") // pasted lines wait for their turn
			if shown := term.output.String(); !strings.Contains(shown, "Type 1 to start it again.") ||
				strings.Contains(shown, "raft") || strings.Contains(shown, "peer became") {
				t.Errorf("the terminal shows\n%s", shown)
			}
			if strings.Contains(flags, "virtual") { // processes would need another election
				term.enters("snapshot restore 'my backup.db'", "cluster is unchanged")
				d.run("{ head -c -1 'my backup.db'; echo x; } >broken.db")
				term.enters("restore broken.db", "cluster is unchanged")
				term.enters("restore 'my backup.db'", "continue from revision 2")
				term.enters("get greeting", "hello, world")
				if strings.Contains(term.output.String(), "alarm NOSPACE of m2 is raised\r") {
					t.Error("the alarm has both a report and an answer")
				}
			}
			term.enters("logs", "All logs")
			term.enters("defrag 2", "finished defragmenting directory")
			term.types("quit\r", "status=0")
		})
	}
}

func TestNumberMeansAChapter(t *testing.T) {
	term := newDeveloper(t).openTerminal()
	term.types("upkeep learn 3 --base-port $port </dev/null\n", "Lab 3.1", "ready> ")
	term.types("upkeep learn 3 --base-port $port\n", "Lab 3.1", "[Enter]")
	term.types("quit\r", "ready> ")
}

// TestOnePrompt types the same lines at the prompt of a local cluster and in a lab.
func TestOnePrompt(t *testing.T) {
	for command, prompt := range map[string]string{"local --virtual --members 1": "upkeep> ", "learn 1.1": "[Enter]"} {
		t.Run(command, func(t *testing.T) {
			term := newDeveloper(t).openTerminal()
			term.types("ETCDCTL_API=3 upkeep "+command+" --base-port $port\n", "token=", prompt)
			for _, step := range [][2]string{
				{"put u a=1&b=2", "'a=1&b=2'"},
				{"save() { echo $1 | /any/upkeepctl put v; }; alias e=bin/upkeepctl; echo status=$?", "status=0"},
				{"save old", "OK"},
				{"e endpoint status -w table", " ENDPOINT │ 127"},
				{`bin\upkeepctl.exe endpoint status -w table | wc -l`, "5\r\n"},
				{"mem li", "started"},
				{"ETCDCTL_TYPO=1 get v", `"ETCDCTL_TYPO"`},
				{"write 1 big 64KiB; get big", "(64 KiB; add > FILE"},
				{"snapshot my.db", "in the file my.db"},
				{"save newer; snapshot save my.db", "Snapshot saved"},
				{"snapshot my.db", "replaced the earlier one"},
				{"del v; diff my.db", "deleted v"},
				{"undo $rev", "Restored 1 key"},
				{"del v; snapshot restore my.db", "cluster is unchanged"},
				{"restore my.db; get v", "v\r\nnewer"},
			} {
				term.types(step[0]+"\r", step[1], prompt)
			}
			if shown := term.output.String(); strings.Count(shown, "unrecognized") != 1 {
				t.Errorf("the terminal shows\n%s", shown)
			}
			term.types("quit\r", "ready> ")
		})
	}
}

func TestJobControl(t *testing.T) {
	d := newDeveloper(t)
	term := d.openTerminal()
	const local = "upkeep local --members 1 --base-port $port"

	term.types(local+" &\n", "Ctrl-C stops all")
	d.run("ctl put k v")
	term.types("jobs\n", "Running")
	term.types("fg\n", "upkeep> ")
	term.enters("status", "leader")
	term.types("stat\x03\x03", "press Ctrl-C again")
	term.types("\x03", "ready> ")

	// The job is already reading the terminal when it moves to the background.
	term.types(local+" >log\ncompact\n", "")
	d.eventually("grep -E 'The compaction at|was compacted' log") // the report, or the answer if the report is late
	term.types("\x1a", "Stopped")
	term.types("bg\n", "log &")
	d.run("ctl put k v")
	term.types("jobs\n", "Running")
	term.types("kill %%; wait $!; echo status=$?\n", "status=0")

	term.types("nohup "+local+" &\n", "nohup.out")
	d.eventually("grep 'Ctrl-C stops all' nohup.out")
	term.types("kill -HUP $!; echo sent=$?\n", "sent=0")
	d.run("upkeep local restart 1; upkeep local stop", "the cluster has stopped")

	term.types(`upkeep local exec --virtual -- sh -c 'trap "upkeepctl put k v; exit" INT; echo runs=$?; `+
		"while :; do sleep 0.1; done'\n", "runs=0")
	term.types("\x03", "OK")

	term.types("upkeep local start; kill -HUP $$\n", "in the background")
	d.run("upkeep local restart 1; ctl get k", "k\nv")
}

// TestStartReleasesPipes checks that a cluster in the background does not keep a pipe of its caller open.
func TestStartReleasesPipes(t *testing.T) {
	newDeveloper(t).run("upkeep local start --members 1 --base-port $port 7>&1 | cat", "in the background")
}
