package command

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/dustin/go-humanize"
)

func TestProgressOnTerminal(t *testing.T) {
	terminal, tty, err := pty.Open()
	if err != nil {
		t.Skipf("no pseudo terminal: %v", err)
	}
	defer terminal.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 24, Cols: 60}); err != nil {
		t.Fatal(err)
	}
	shown := make(chan string)
	go func() {
		text, _ := io.ReadAll(terminal) // returns an error when the other side is closed
		shown <- string(text)
	}()
	s := &streams{rawErr: tty}
	p := s.startProgress("saving snapshot", bytesUnit)
	p.set(500_000, 1_000_000)
	p.set(1_000_000, 1_000_000)
	p.end()
	tty.Close()
	text := <-shown
	for _, line := range strings.Split(text, "\r") {
		if line = strings.TrimSuffix(line, clearLine); len(line) >= 60 {
			t.Errorf("%d columns on a terminal of 60: %q", len(line), line)
		}
	}
	if !strings.HasSuffix(text, clearLine+"\r\n") || !strings.Contains(text, "saving snapshot  1.0 MB / 1.0 MB [===") {
		t.Errorf("on a terminal: %q", text)
	}
}

func TestDrawProgress(t *testing.T) {
	for _, c := range []struct {
		done, total int64
		since       time.Duration
		of          unit
		want        string
	}{
		{0, 0, 3400 * time.Millisecond, bytesUnit, "w  3s"},
		{0, 100, 0, bytesUnit, "w  0 B / 100 B [>                   ]   0 %"},
		{25e6, 100e6, 5 * time.Second, bytesUnit, "w  25 MB / 100 MB [=====>              ]  25 %  5.0 MB/s  15s left"},
		{99e6, 100e6, time.Second, bytesUnit, "w  99 MB / 100 MB [===================>]  99 %  99 MB/s  0s left"},
		{100e6, 100e6, 20 * time.Second, bytesUnit, "w  100 MB / 100 MB [====================] 100 %  in 20s"},
		{120, 100, time.Second, humanize.Comma, "w  100 / 100 [====================] 100 %  in 1s"},
		{1000, 10_000, 2 * time.Second, humanize.Comma, "w  1,000 / 10,000 [==>                 ]  10 %  500/s  18s left"},
	} {
		if got := drawProgress("w", c.done, c.total, c.since, c.of); got != c.want {
			t.Errorf("%d of %d after %v:\n got %q\nwant %q", c.done, c.total, c.since, got, c.want)
		}
	}
}

func TestNoProgressElsewhere(t *testing.T) {
	file, err := os.CreateTemp(t.TempDir(), "stderr")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var buffer bytes.Buffer
	for _, to := range []io.Writer{file, &buffer} {
		s := &streams{rawErr: to}
		p := s.startProgress("saving snapshot", bytesUnit)
		p.set(1, 2)
		p.end()
	}
	if info, err := file.Stat(); err != nil || info.Size() != 0 || buffer.Len() != 0 {
		t.Errorf("printed progress without a terminal: %v, %q", err, buffer.String())
	}
}
