package printer

import (
	"bytes"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/internal/printable"
)

// Control sequences for terminals.
const (
	toTopLeft  = "\x1b[H"
	clearRight = "\x1b[K"
	clearBelow = "\x1b[J"
)

// Frame calls write and shows its output instead of the previous frame. On a terminal, the output is cut to the height
// of the terminal. Elsewhere, it is printed below the previous frame.
func (p *Inspect) Frame(write func() error) error {
	out := p.out
	width, height := 0, 0
	if file, ok := p.terminal.(*os.File); ok && !p.json {
		width, height, _ = term.GetSize(int(file.Fd())) // both are 0 without a terminal
	}
	if height == 0 {
		return write()
	}
	var frame bytes.Buffer
	p.out = printable.Writer(&frame)
	p.width = width
	defer func() { p.out = out }()
	if err := write(); err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSuffix(frame.String(), "\n"), "\n")
	if most := height - 1; len(lines) > most {
		lines = append(lines[:most-1], "…")
	}
	begin := toTopLeft
	if !p.framed { // scroll the current contents of the terminal up, so that they remain readable
		begin = strings.Repeat("\n", height-1) + begin
	}
	p.framed = true
	_, err := io.WriteString(p.terminal, begin+strings.Join(lines, clearRight+"\n")+clearRight+"\n"+clearBelow)
	return err
}
