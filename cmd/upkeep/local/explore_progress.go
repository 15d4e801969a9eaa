package local

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/local/explore"
)

// progress shows the progress of a search on standard error. In a terminal, each line replaces the last one.
type progress struct {
	begin    time.Time
	width    int // of the terminal, or 0
	findings int // the number that has been shown
}

func newProgress() progress {
	width, _, _ := term.GetSize(int(os.Stderr.Fd())) // fails unless it is a terminal
	return progress{begin: time.Now(), width: max(width-1, 0)}
}

func (p progress) show(line string) {
	if p.width == 0 {
		fmt.Fprintln(os.Stderr, line)
	} else {
		fmt.Fprintf(os.Stderr, "%-*.*s\r", p.width, p.width, line)
	}
}

func (p progress) erase() {
	if p.width > 0 {
		p.show("")
	}
}

// keep prints a line that stays on the screen.
func (p progress) keep(line string) {
	p.erase()
	fmt.Fprintln(os.Stderr, line)
}

func (p progress) warn(text string) { p.keep("upkeep local: warning: " + text) }

// tried shows the last schedule, and a new finding. Without a terminal, it shows only every tenth schedule.
func (p *progress) tried(r explore.Result) {
	number, passed := len(r.Trials), time.Since(p.begin).Round(time.Second)
	if r.Limit > 0 && number == 1 {
		p.keep(fmt.Sprintf("The search takes at most %v. Ctrl-C gives the report so far.", r.Limit))
	}
	t := r.Trials[number-1]
	line := fmt.Sprintf("%3d %6s  %-13s  %s", number, passed, t.Verdict, t.Where())
	if len(r.Findings) > p.findings {
		p.keep(line + ": " + t.Cause.Text)
	} else if p.width > 0 || number%10 == 1 {
		p.show(line)
	}
	p.findings = len(r.Findings)
}
