package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/journal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/term"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/upkeep-kv/upkeep/internal/logtext"
)

// logAuto is the log format that depends on whether the output is a terminal.
const logAuto = "auto"

// Names of log outputs that are not files.
const (
	logDefault  = "default"
	logStderr   = "stderr"
	logStdout   = "stdout"
	logJournald = "systemd/journal"
)

func (l *LogConfig) validate() error {
	if _, err := zapcore.ParseLevel(l.Level); err != nil {
		return fmt.Errorf("--log-level: %w, supported values debug, info, warn, error, dpanic, panic, fatal", err)
	}
	if !slices.Contains([]string{logAuto, "json", "console"}, l.Format) {
		return fmt.Errorf("--log-format: unknown log format: %s, supported values auto, json, console", l.Format)
	}
	if len(l.Outputs) == 0 || slices.Contains(l.Outputs, "") {
		return errors.New("--log-outputs must not be empty")
	}
	if len(l.Outputs) > 1 && slices.Contains(l.Outputs, logDefault) {
		return fmt.Errorf("--log-outputs: %q cannot be combined with other outputs", logDefault)
	}
	if l.Rotate {
		return l.validateRotation()
	}
	return nil
}

func (l *LogConfig) validateRotation() error {
	if others := slices.DeleteFunc(slices.Clone(l.Outputs), isLogFile); len(l.Outputs)-len(others) != 1 {
		return errors.New("--enable-log-rotation requires exactly one file in --log-outputs")
	}
	if r := l.Rotation; r.MaxSizeMBytes < 0 || r.MaxAgeDays < 0 || r.MaxBackups < 0 {
		return errors.New("--log-rotation-config-json: maxsize, maxage and maxbackups must not be negative")
	}
	return nil
}

func isLogFile(output string) bool {
	return !slices.Contains([]string{logDefault, logStderr, logStdout, logJournald}, output)
}

// ShowsWarnings reports whether warnings in the log appear on standard output or standard error, where the person who starts the program
// sees them.
func (l *LogConfig) ShowsWarnings() bool {
	level, err := zapcore.ParseLevel(l.Level)
	return err == nil && level <= zapcore.WarnLevel && slices.ContainsFunc(l.Outputs, func(output string) bool {
		return output == logDefault || output == logStderr || output == logStdout
	})
}

// Build opens the outputs. It returns a logger for them, and a function that flushes and closes them. Lines have the same format as etcd's,
// so that programs can parse the logs of both. The logger never blocks on an output, because each output has a logQueue. Build also
// redirects the logger of the standard library, which net/http uses.
func (l *LogConfig) Build() (*zap.Logger, func() error, error) {
	level, err := zapcore.ParseLevel(l.Level)
	if err != nil {
		return nil, nil, fmt.Errorf("--log-level: %w", err)
	}
	var cores []zapcore.Core
	var closers []func() error
	closeAll := func() error {
		var errs []error
		for _, c := range closers {
			errs = append(errs, c())
		}
		return errors.Join(errs...)
	}
	for _, output := range l.Outputs {
		write, closer, err := l.open(output)
		if err != nil {
			return nil, nil, errors.Join(fmt.Errorf("--log-outputs: %w", err), closeAll())
		}
		queue := newLogQueue(l.encoder(), write)
		closers = append(closers, func() error {
			if !queue.close() || closer == nil {
				return nil
			}
			return closer.Close()
		})
		cores = append(cores, &queuedCore{LevelEnabler: level, encoder: l.encoder(), queue: queue})
	}
	surviveClosedPipes()
	// In each second, the first 100 occurrences of a line are written, and after that only every hundredth occurrence.
	core := zapcore.NewSamplerWithOptions(zapcore.NewTee(cores...), time.Second, 100, 100)
	logger := zap.New(core, zap.AddCaller(), zap.ErrorOutput(zapcore.Lock(os.Stderr)))
	restore := zap.RedirectStdLog(logger)
	return logger, func() error {
		restore()
		return closeAll()
	}, nil
}

func (l *LogConfig) encoder() zapcore.Encoder {
	cfg := zapcore.EncoderConfig{
		LevelKey: "level", TimeKey: "ts", CallerKey: "caller", NameKey: "logger", MessageKey: "msg", StacktraceKey: "stacktrace",
		EncodeLevel:    zapcore.LowercaseLevelEncoder,
		EncodeTime:     zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000000Z0700"),
		EncodeDuration: zapcore.StringDurationEncoder,
		EncodeCaller:   zapcore.ShortCallerEncoder,
	}
	if l.Format == "console" {
		return zapcore.NewConsoleEncoder(cfg)
	}
	return zapcore.NewJSONEncoder(cfg)
}

// open returns the function that writes a line to an output. The closer is nil if the output must not be closed.
func (l *LogConfig) open(output string) (func(zapcore.Level, []byte) error, io.Closer, error) {
	switch {
	case output == logJournald:
		if !journal.Enabled() {
			return nil, nil, fmt.Errorf("%s: there is no journal on this machine", output)
		}
		return writeToJournal, nil, nil
	case output == logDefault || output == logStderr:
		return writeTo(l.forPeople(os.Stderr)), nil, nil
	case output == logStdout:
		return writeTo(l.forPeople(os.Stdout)), nil, nil
	case l.Rotate:
		rotator := &lumberjack.Logger{
			Filename: output, MaxSize: l.Rotation.MaxSizeMBytes, MaxAge: l.Rotation.MaxAgeDays,
			MaxBackups: l.Rotation.MaxBackups, LocalTime: l.Rotation.LocalTime, Compress: l.Rotation.Compress,
		}
		return writeTo(rotator), rotator, nil
	default:
		file, err := os.OpenFile(output, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
		if err != nil {
			return nil, nil, err
		}
		return writeTo(file), file, nil
	}
}

func writeTo(w io.Writer) func(zapcore.Level, []byte) error {
	return func(_ zapcore.Level, line []byte) error {
		_, err := w.Write(line)
		return err
	}
}

// forPeople returns a writer that writes short, readable lines to out. If out is not a terminal, or a format was set, it returns out
// itself.
func (l *LogConfig) forPeople(out *os.File) io.Writer {
	if l.Format != logAuto || !term.IsTerminal(int(out.Fd())) {
		return out
	}
	return logtext.Writer{To: out, Colours: os.Getenv("NO_COLOR") == ""}
}

// writeToJournal sends a line to systemd's journal, with the priority that matches its level.
func writeToJournal(level zapcore.Level, line []byte) error {
	return journal.Send(string(line), journalPriority(level), map[string]string{"SYSLOG_IDENTIFIER": "upkeep"})
}

func journalPriority(level zapcore.Level) journal.Priority {
	switch level {
	case zapcore.DebugLevel:
		return journal.PriDebug
	case zapcore.InfoLevel:
		return journal.PriInfo
	case zapcore.WarnLevel:
		return journal.PriWarning
	case zapcore.ErrorLevel:
		return journal.PriErr
	default:
		return journal.PriCrit
	}
}
