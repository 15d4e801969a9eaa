package config

import (
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	// logQueueBytes is the maximum size of the lines that wait for one output.
	logQueueBytes = 4 << 20
	// Before the program ends, it waits at most logFlushTimeout for an output to accept the remaining lines.
	logFlushTimeout = 3 * time.Second
)

// logQueue writes the lines of one output on a goroutine of its own, so that the server keeps running if the reader of its log hangs or has
// exited. Lines that do not fit into the queue or cannot be written are lost. Once the output accepts lines again, logQueue writes how many
// were lost.
type logQueue struct {
	write   func(zapcore.Level, []byte) error
	encoder zapcore.Encoder
	wake    chan struct{} // has capacity 1; signals a change in mu
	done    chan struct{} // closed when the goroutine has ended

	mu struct {
		sync.Mutex
		lines  []logLine
		bytes  int
		closed bool
		// dropped is the number of lines that were dropped because the queue was full. Once a line was dropped, all further lines are
		// dropped too, until the goroutine has emptied the queue. So all dropped lines are missing at the same position, after the lines in
		// the queue.
		dropped int
	}
}

// logLine is an element of the queue: an encoded line, or a marker that tells flush when all earlier lines have been written.
type logLine struct {
	level   zapcore.Level
	text    *buffer.Buffer
	flushed chan struct{} // closed when the marker is reached; nil for a line
}

func newLogQueue(encoder zapcore.Encoder, write func(zapcore.Level, []byte) error) *logQueue {
	q := &logQueue{write: write, encoder: encoder, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go q.run()
	return q
}

// add appends a line to the queue, or drops it if the queue is full. It never blocks on the output.
func (q *logQueue) add(line logLine) {
	q.mu.Lock()
	switch {
	case line.flushed != nil:
		q.mu.lines = append(q.mu.lines, line)
	case q.mu.closed || q.mu.dropped > 0 || q.mu.bytes+line.text.Len() > logQueueBytes:
		q.mu.dropped++
		line.text.Free()
	default:
		q.mu.lines = append(q.mu.lines, line)
		q.mu.bytes += line.text.Len()
	}
	q.mu.Unlock()
	routine.Signal(q.wake)
}

// take removes all lines from the queue and returns them, with the number of lines that were dropped after them.
func (q *logQueue) take() (lines []logLine, dropped int, closed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, dropped = q.mu.lines, q.mu.dropped
	q.mu.lines, q.mu.bytes, q.mu.dropped = nil, 0, 0
	return lines, dropped, q.mu.closed
}

func (q *logQueue) run() {
	defer close(q.done)
	lost := 0
	var cause error
	for closed := false; !closed; {
		<-q.wake
		var lines []logLine
		var dropped int
		lines, dropped, closed = q.take()
		for _, line := range lines {
			if line.flushed != nil {
				close(line.flushed)
				continue
			}
			if lost > 0 && q.report(lost, cause) == nil {
				lost, cause = 0, nil
			}
			if err := q.write(line.level, line.text.Bytes()); err != nil {
				lost, cause = lost+1, err
			}
			line.text.Free()
		}
		if lost += dropped; dropped > 0 && q.report(lost, cause) == nil {
			lost, cause = 0, nil
		}
	}
}

// report writes a log line with the number of lines that are missing at this position, and the error that caused the loss. There is no
// error if the output was only too slow.
func (q *logQueue) report(lost int, cause error) error {
	fields := []zapcore.Field{zap.Int("lost-lines", lost)}
	if cause != nil {
		fields = append(fields, zap.Error(cause))
	}
	entry := zapcore.Entry{Level: zapcore.WarnLevel, Time: time.Now(), Message: "log lines were lost because this output did not accept them"}
	line, err := q.encoder.EncodeEntry(entry, fields)
	if err != nil {
		return err
	}
	defer line.Free()
	return q.write(entry.Level, line.Bytes())
}

// flush waits until all lines in the queue are written, but for at most logFlushTimeout.
func (q *logQueue) flush() {
	flushed := make(chan struct{})
	q.add(logLine{flushed: flushed})
	select {
	case <-flushed:
	case <-q.done:
	case <-time.After(logFlushTimeout):
	}
}

// close writes the remaining lines and reports whether the output accepted them within logFlushTimeout. If it returns false, the goroutine
// is still writing, and the output must not be closed.
func (q *logQueue) close() bool {
	q.mu.Lock()
	q.mu.closed = true
	q.mu.Unlock()
	routine.Signal(q.wake)
	select {
	case <-q.done:
		return true
	case <-time.After(logFlushTimeout):
		return false
	}
}

// queuedCore encodes lines and adds them to a queue.
type queuedCore struct {
	zapcore.LevelEnabler
	encoder zapcore.Encoder
	queue   *logQueue
}

func (c *queuedCore) With(fields []zapcore.Field) zapcore.Core {
	clone := &queuedCore{LevelEnabler: c.LevelEnabler, encoder: c.encoder.Clone(), queue: c.queue}
	for i := range fields {
		fields[i].AddTo(clone.encoder)
	}
	return clone
}

func (c *queuedCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return ce.AddCore(e, c)
	}
	return ce
}

func (c *queuedCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	line, err := c.encoder.EncodeEntry(e, fields)
	if err != nil {
		return err
	}
	if plain := cmdline.Plain(line.String()); len(plain) != line.Len() {
		line.Reset()
		line.AppendString(plain)
	}
	c.queue.add(logLine{level: e.Level, text: line})
	if e.Level > zapcore.ErrorLevel {
		c.queue.flush() // the program may exit right after it has logged a line of this level
	}
	return nil
}

func (c *queuedCore) Sync() error {
	c.queue.flush()
	return nil
}
