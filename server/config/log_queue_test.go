package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// gatedOutput is a log output that a test can block by taking away the token, which every write needs. If err is set, writes return this
// error.
type gatedOutput struct {
	token chan struct{} // has capacity 1; the output is blocked while the channel is empty
	err   error
	text  bytes.Buffer
}

func newGatedOutput() *gatedOutput {
	o := &gatedOutput{token: make(chan struct{}, 1)}
	o.token <- struct{}{}
	return o
}

func (o *gatedOutput) write(_ zapcore.Level, line []byte) error {
	<-o.token
	defer func() { o.token <- struct{}{} }()
	if o.err != nil {
		return o.err
	}
	o.text.Write(line)
	return nil
}

func (o *gatedOutput) logger() (*zap.Logger, *logQueue) {
	l := Default().Log
	q := newLogQueue(l.encoder(), o.write)
	return zap.New(&queuedCore{LevelEnabler: zapcore.InfoLevel, encoder: l.encoder(), queue: q}), q
}

func TestLogDoesNotBlockOnStuckOutput(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		out := newGatedOutput()
		lg, q := out.logger()
		<-out.token
		lg.Info("before")
		synctest.Wait() // the goroutine is stuck in this line, and cannot empty the queue between the next ones
		const written = 100
		long := strings.Repeat("x", logQueueBytes/(written/2))
		for i := range written {
			lg.Info("line", zap.Int("i", i), zap.String("long", long))
		}
		start := time.Now()
		_ = lg.Sync()
		if took := time.Since(start); took != logFlushTimeout {
			t.Errorf("Sync on a stuck output took %v, want %v", took, logFlushTimeout)
		}
		out.token <- struct{}{}
		synctest.Wait()
		lg.Info("after")
		if !q.close() {
			t.Error("close did not write the queue")
		}
		text := out.text.String()
		kept := strings.Count(text, `"msg":"line"`)
		if kept == 0 || kept == written {
			t.Errorf("%d of %d lines were kept, want some", kept, written)
		}
		report := strings.Index(text, fmt.Sprintf(`"lost-lines":%d`, written-kept))
		if report < strings.LastIndex(text, `"msg":"line"`) || report > strings.Index(text, `"msg":"after"`) {
			t.Errorf("the loss of %d lines is not reported at their position", written-kept)
		}
	})
}

func TestLogCloseOfStuckOutput(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		out := newGatedOutput()
		lg, q := out.logger()
		<-out.token
		lg.Error("upkeep failed")
		if q.close() {
			t.Error("close reports that a stuck output accepted all lines")
		}
		out.token <- struct{}{}
	})
}

func TestLogReportsFailedWrites(t *testing.T) {
	out := newGatedOutput()
	lg, q := out.logger()
	out.err = errors.New("no space left on device")
	lg.Info("first")
	lg.Info("second")
	_ = lg.Sync()
	out.err = nil
	lg.Info("third")
	q.close()
	if text := out.text.String(); !strings.Contains(text, `"lost-lines":2,"error":"no space left on device"}`) || !strings.Contains(text, "third") {
		t.Errorf("log after the output recovered: %s", text)
	}
}

// TestLogReaderExits checks that a process continues to run after the program that reads its log has exited. The process is this test
// binary.
func TestLogReaderExits(t *testing.T) {
	const variable, survived = "TEST_LOG_TO_CLOSED_PIPE", "survived"
	if os.Getenv(variable) != "" {
		l := Default().Log
		lg, done, err := l.Build()
		if err != nil {
			t.Fatal(err)
		}
		// The test closes standard input after it has closed the pipe to which this process writes its log.
		_, _ = io.Copy(io.Discard, os.Stdin)
		lg.Error("this line has no reader")
		_ = done()
		fmt.Println(survived)
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestLogReaderExits$")
	cmd.Env = append(os.Environ(), variable+"=1")
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = writer
	var stdout bytes.Buffer
	cmd.Stdout = &stdout
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	writer.Close()
	reader.Close()
	stdin.Close()
	if err := cmd.Wait(); err != nil || !strings.Contains(stdout.String(), survived) {
		t.Errorf("the process ended with %v: %s", err, stdout.String())
	}
}
