package cluster

import (
	"fmt"
	"strings"
	"sync"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// tailLines is the number of log lines of each member that a failed test prints.
const tailLines = 10

// logTail keeps the last log lines of a member.
type logTail struct {
	mu    sync.Mutex
	lines []string // oldest first
}

func (l *logTail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == tailLines {
		l.lines = append(l.lines[:0], l.lines[1:]...)
	}
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logTail) Sync() error { return nil }

// describe returns the lines with a heading, or nothing if there are none.
func (l *logTail) describe(name string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == 0 {
		return ""
	}
	return fmt.Sprintf("  the last log lines of %s:\n    %s", name, strings.Join(l.lines, "    "))
}

// logger returns the member's logger. It writes each line to the logger of the test and to the member's logTail.
func (m *Member) logger() *zap.Logger {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{
		TimeKey: "time", LevelKey: "level", MessageKey: "message",
		EncodeTime: zapcore.TimeEncoderOfLayout("2006-01-02 15:04:05.000"), EncodeLevel: zapcore.CapitalLevelEncoder,
		EncodeDuration: zapcore.StringDurationEncoder, ConsoleSeparator: " ",
	})
	tail := zapcore.NewCore(encoder, &m.log, zapcore.InfoLevel)
	return m.cluster.options.logger.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, tail)
	}))
}
