package manual

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// patience is the time that a command may take, or for which it is repeated.
const patience = 5 * time.Minute

// repeated matches the commands that a reader repeats until the cluster is ready: those that only observe it, and changes of the members,
// which it refuses for some seconds after a member has started.
var repeated = regexp.MustCompile(`^((bin/)?upkeepctl (endpoint|member|maintenance (status|history)|backup list|inspect|adopt|limit$)|curl (-sN|.*/version$))`)

// withProcedures are the pages that also run as the package installs a member.
var withProcedures = []string{"backups", "members", "recovery"}

// TestPages runs the commands of each page. With -short, it runs only those of the README.
func TestPages(t *testing.T) {
	for _, p := range readPages(t) {
		steps := p.steps()
		if len(steps) == 0 || testing.Short() && p.name != "README" {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			requirePrograms(t, steps)
			p.run(t, newNetwork(t, prelude), steps, os.Getenv("UPKEEP_REWRITE") != "")
		})
		if slices.Contains(withProcedures, p.name) {
			t.Run(p.name+"-installed", func(t *testing.T) {
				t.Parallel()
				requirePrograms(t, steps)
				p.run(t, newNetwork(t, prelude, installed), steps, false)
			})
		}
	}
}

// requirePrograms skips the test unless the programs that the steps use are installed.
func requirePrograms(t *testing.T, steps []step) {
	for _, s := range steps {
		for _, name := range regexp.MustCompile(`\b(curl|jq|openssl|spin)\b`).FindAllString(s.command, -1) {
			if _, err := exec.LookPath(name); err != nil {
				t.Skipf("%s is not installed", name)
			}
		}
		for _, name := range regexp.MustCompile(`\betcd(ctl|utl|-3\.\d)\b`).FindAllString(s.command, -1) {
			proc.Peer(t, name)
		}
	}
}

func (p page) run(t *testing.T, network *network, steps []step, rewrite bool) {
	var rewritten []string
	copied := 0
	for _, s := range steps {
		if s.witness {
			if err := network.witness(s.machines[0]).do(s.command, s.machines[0], p.sectionOf(s)); err != nil {
				t.Fatalf("%s:%d: %v", p.path, s.from, err)
			}
			continue
		}
		shown := strings.Join(p.lines[s.from:s.to], "\n")
		printed, ok := p.try(network, s, shown)
		switch {
		case ok:
		case rewrite && shown != "":
			rewritten = slices.Concat(rewritten, p.lines[copied:s.from], []string{strings.TrimRight(printed, "\n")})
			copied = s.to
		default:
			t.Fatalf("%s:%d: %s printed\n%s\nwant success, or\n%s", p.path, s.from, s.command, printed, shown)
		}
	}
	if copied > 0 {
		must(t, os.WriteFile(p.path, []byte(strings.Join(append(rewritten, p.lines[copied:]...), "\n")), 0o644))
	}
}

// try runs a step on each of its machines. It returns the last output, and reports whether the step has behaved as the page shows.
func (p page) try(n *network, s step, shown string) (printed string, ok bool) {
	for _, name := range s.machines {
		for deadline := time.Now().Add(patience); ; time.Sleep(300 * time.Millisecond) {
			if printed, ok = n.machine(name).run(s.command); shown != "" {
				ok = p.matches(shown, printed)
			}
			if ok {
				break
			}
			if !repeated.MatchString(s.command) || time.Now().After(deadline) {
				return printed, false
			}
		}
	}
	return printed, true
}
