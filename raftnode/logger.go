package raftnode

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.uber.org/zap"
)

// raftLogger writes raft's log to zap. Raft logs each step of elections and configuration changes at level info. These messages are written
// at level debug, because the node logs the outcomes itself.
type raftLogger struct{ *zap.SugaredLogger }

var _ raft.Logger = raftLogger{}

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

func (l raftLogger) Warning(v ...any)                 { l.SugaredLogger.Warn(v...) }
func (l raftLogger) Warningf(format string, v ...any) { l.SugaredLogger.Warnf(format, v...) }

func (l raftLogger) Info(v ...any)                 { l.SugaredLogger.Debug(v...) }
func (l raftLogger) Infof(format string, v ...any) { l.SugaredLogger.Debugf(format, v...) }
