package raftnode

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	"go.uber.org/zap"
)

// raftLogger writes raft's log to zap.
type raftLogger struct{ *zap.SugaredLogger }

func newRaftLogger(l *zap.Logger) raft.Logger {
	return raftLogger{l.Named("raft").WithOptions(zap.AddCallerSkip(1)).Sugar()}
}

// raftPanic is the value with which raft panics, through its logger, when its log or state is inconsistent.
type raftPanic string

func (l raftLogger) Panic(v ...any)                 { panic(raftPanic(fmt.Sprint(v...))) }
func (l raftLogger) Panicf(format string, v ...any) { panic(raftPanic(fmt.Sprintf(format, v...))) }

// raftError converts a recovered raftPanic to an ErrLogLost. It panics again with any other value.
func raftError(recovered any) error {
	switch r := recovered.(type) {
	case nil:
		return nil
	case raftPanic:
		return fmt.Errorf("%w: %s", ErrLogLost, string(r))
	default:
		panic(r)
	}
}

// Infof keeps the steps of elections at level info, where etcd has them, and writes the rest at level debug. Because
// the node writes its log asynchronously, raft has such messages for ordinary entries, too.
func (l raftLogger) Infof(format string, v ...any) {
	level := zap.DebugLevel
	if slices.ContainsFunc(ofElections, func(words string) bool { return strings.Contains(format, words) }) {
		level = zap.InfoLevel
	}
	l.Logf(level, format, v...)
}

// ofElections contains a part of the format of each of raft's messages about elections.
var ofElections = []string{
	"raft.node:", "%x became ", "election", "sent %s request", "%x received %s ", "vote", "higher term",
	"MsgTimeoutNow", "leadership",
}

func (l raftLogger) Info(v ...any) { l.Debug(v...) }

func (l raftLogger) Warning(v ...any)                 { l.SugaredLogger.Warn(v...) }
func (l raftLogger) Warningf(format string, v ...any) { l.SugaredLogger.Warnf(format, v...) }
