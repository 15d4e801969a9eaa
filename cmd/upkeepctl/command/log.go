package command

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/internal/printable"
)

// logger returns a logger for the error stream. It writes JSON lines, as etcd's client does, or text in a terminal.
func (s *streams) logger() *zap.Logger {
	if terminal := s.errorTerminal(); terminal != nil {
		return zap.New(terminalLog{LevelEnabler: zap.InfoLevel, terminal: terminal})
	}
	enc := zap.NewProductionEncoderConfig()
	enc.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000000Z0700")
	return zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(enc), zapcore.AddSync(s.rawErr), zap.InfoLevel))
}

// terminalLog writes each entry as a line of text. It overwrites a progress line, which is then redrawn below it.
type terminalLog struct {
	zapcore.LevelEnabler
	terminal io.Writer
	fields   []zapcore.Field
}

var levelPrefixes = map[zapcore.Level]string{zap.WarnLevel: "Warning: ", zap.ErrorLevel: "Error: "}

func (l terminalLog) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	values := zapcore.NewMapObjectEncoder()
	for _, field := range slices.Concat(l.fields, fields) {
		field.AddTo(values)
	}
	var line strings.Builder
	escaped := printable.Writer(&line)
	fmt.Fprint(escaped, levelPrefixes[entry.Level], entry.Message)
	for _, name := range slices.Sorted(maps.Keys(values.Fields)) {
		fmt.Fprintf(escaped, " %s=%v", name, values.Fields[name])
	}
	_, err := fmt.Fprintln(l.terminal, "\r"+clearLine+line.String())
	return err
}

func (l terminalLog) With(fields []zapcore.Field) zapcore.Core {
	l.fields = slices.Concat(l.fields, fields)
	return l
}

func (l terminalLog) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !l.Enabled(entry.Level) {
		return checked
	}
	return checked.AddCore(entry, l)
}

func (terminalLog) Sync() error { return nil }
