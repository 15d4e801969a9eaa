package command

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"golang.org/x/term"
)

const (
	redraw    = 100 * time.Millisecond
	barCells  = 20
	clearLine = "\x1b[K" // clears from the cursor to the end of the line
)

// progress shows the progress of a long operation in one line of a terminal. Without a terminal its methods do nothing,
// so callers need not check for one.
//
//	saving snapshot  12 MB / 48 MB [=====>              ]  25 %  31 MB/s  2s left
//
// Its own goroutine redraws the line at regular intervals, so that the elapsed time advances even if the operation reports no
// progress for a while.
type progress struct {
	terminal *os.File // nil if there is none
	unit     unit
	stop     chan struct{}
	stopped  chan struct{}

	mu          sync.Mutex
	operation   string
	begun       time.Time // when the current phase started
	done, total int64     // total is 0 if it is unknown
}

// unit formats the numbers of a progress line.
type unit func(n int64) string

func bytesUnit(n int64) string { return humanize.Bytes(uint64(max(n, 0))) }

// startProgress starts a progress line that names the operation.
func (s *streams) startProgress(operation string, of unit) *progress {
	file := s.errorTerminal()
	if file == nil {
		return &progress{}
	}
	p := &progress{terminal: file, unit: of, operation: operation, begun: time.Now(), stop: make(chan struct{}), stopped: make(chan struct{})}
	go p.run()
	return p
}

func (p *progress) run() {
	defer close(p.stopped)
	tick := time.NewTicker(redraw)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			fmt.Fprint(p.terminal, "\r"+p.text()+clearLine)
		case <-p.stop:
			fmt.Fprint(p.terminal, "\r"+p.text()+clearLine+"\n")
			return
		}
	}
}

// text returns the current line, truncated to the width of the terminal. A line that wraps could not be overwritten.
func (p *progress) text() string {
	width, _, err := term.GetSize(int(p.terminal.Fd()))
	p.mu.Lock()
	defer p.mu.Unlock()
	text := drawProgress(p.operation, p.done, p.total, time.Since(p.begun), p.unit)
	if err == nil && width > 0 && utf8.RuneCountInString(text) >= width {
		text = string([]rune(text)[:width-1])
	}
	return text
}

// drawProgress formats a progress line. It draws a bar only if the total is known.
func drawProgress(operation string, done, total int64, since time.Duration, of unit) string {
	seconds := since.Round(time.Second)
	if total <= 0 {
		return fmt.Sprintf("%s  %v", operation, seconds)
	}
	done = min(done, total)
	filled := int(barCells * done / total)
	bar := strings.Repeat("=", filled)
	if filled < barCells {
		bar += ">" + strings.Repeat(" ", barCells-filled-1)
	}
	text := fmt.Sprintf("%s  %s / %s [%s] %3d %%", operation, of(done), of(total), bar, 100*done/total)
	switch {
	case since <= 0 || done <= 0:
	case done == total:
		text += fmt.Sprintf("  in %v", seconds)
	default:
		rate := float64(done) / since.Seconds()
		left := time.Duration(float64(total-done) / rate * float64(time.Second))
		text += fmt.Sprintf("  %s/s  %v left", of(int64(rate)), left.Round(time.Second))
	}
	return text
}

// set updates the progress.
func (p *progress) set(done, total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done, p.total = done, total
}

// setPhase is like set, for operations with several phases. Each phase has its own numbers.
func (p *progress) setPhase(phase string, done, total int64) {
	p.mu.Lock()
	if p.operation != phase {
		p.operation, p.begun = phase, time.Now()
	}
	p.mu.Unlock()
	p.set(done, total)
}

// rename replaces the name of the operation, for example with its result. The elapsed time stays.
func (p *progress) rename(operation string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.operation = operation
}

// shows reports whether the progress is visible, which requires a terminal.
func (p *progress) shows() bool { return p.terminal != nil }

// end stops updating the line and leaves it on the terminal. It must be called once.
func (p *progress) end() {
	if p.terminal != nil {
		close(p.stop)
		<-p.stopped
	}
}
