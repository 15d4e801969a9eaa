package local

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/internal/explore"
)

// progress shows the progress of a search on standard error. In a terminal, each line replaces the last one.
type progress struct {
	begin time.Time
	width int // of the terminal, or 0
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

// tried shows a schedule. Without a terminal, it shows only every tenth, and those that have broken the command.
func (p progress) tried(number, limit int, t explore.Trial) {
	if p.width == 0 && number%10 != 1 && t.Verdict != explore.Broken {
		return
	}
	p.show(fmt.Sprintf("%3d/%d %4.0fs  %-13s  %s", number, limit, time.Since(p.begin).Seconds(), t.Verdict, t.Schedule))
}
