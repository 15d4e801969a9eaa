// Package health says from the figures of a member whether it answers, keeps up, and can write to its disk.
package health

import (
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// These values of Figures.Unhealthy are part of the protocol between members of different releases, so they must not
// change. Only Of compares them. A new state needs a field in the message instead of another text.
const (
	NoAnswer   = "does not answer"
	LogStalled = "cannot write to its log"
	Lags       = "has not caught up with the log"
)

// CommitStalled is the text for a member with Figures.CommitStalledFor. It is only shown, and never compared.
const CommitStalled = "cannot commit to its database"

// DiskWait returns how long a member has been waiting for one operation of its disk. A wait of its WAL or of a commit
// counts only once it has lasted as long as a request may take.
func DiskWait(f *schedulepb.Figures) time.Duration {
	return time.Duration(max(f.LogStalledFor, f.CommitStalledFor, f.CompactionStalledFor))
}

// State is the meaning of the text in Figures.Unhealthy.
type State int

const (
	// Healthy means that the text is empty. A full disk and a corrupt database have their own fields.
	Healthy State = iota
	// Unreachable means that the member has not answered, so its sizes are unknown.
	Unreachable
	// WALStalled means that the member answers, but its WAL waits for the disk.
	WALStalled
	// Lagging means that the member has not applied the latest log entries.
	Lagging
	// Unfit stands for any other reason why the member cannot be maintained.
	Unfit
)

// Of returns the health of a member.
func Of(f *schedulepb.Figures) State {
	switch f.Unhealthy {
	case "":
		return Healthy
	case NoAnswer:
		return Unreachable
	case LogStalled:
		return WALStalled
	case Lags:
		return Lagging
	}
	return Unfit
}

// IsDown reports whether the member does not help to commit log entries.
func (s State) IsDown() bool { return s == Unreachable || s == WALStalled }
