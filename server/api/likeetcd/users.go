package likeetcd

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// appliedPollInterval is the interval at which a call with a token from the future looks at the applied index.
const appliedPollInterval = 50 * time.Millisecond

// earlierLog describes the log that the member had at its start.
type earlierLog struct {
	committed uint64
	// open contains the data of the later entries. A leader may commit them, or replace them with others that issue new tokens.
	open [][]byte
}

func newEarlierLog(log *wal.Recovered) earlierLog {
	l := earlierLog{committed: max(log.HardState.GetCommit(), log.Snapshot.GetIndex())}
	for _, e := range log.Entries {
		if e.GetIndex() > l.committed {
			l.open = append(l.open, e.GetData())
		}
	}
	return l
}

// hasIssued reports whether the log contains the entry with the given index and the random letters of a token.
func (l earlierLog) hasIssued(letters string, index uint64) bool {
	if index <= l.committed {
		return true
	}
	i := index - l.committed - 1
	return i < uint64(len(l.open)) && bytes.Contains(l.open[i], []byte(letters))
}

// ChecksAccessOnce reports whether the permissions of a watcher, a stream or a wait for a lock are checked only when
// it begins. e may be nil.
func (e *Etcd) ChecksAccessOnce() bool { return e != nil }

// KeepsOldPermission reports whether a role keeps a permission that a grant has failed to replace. e may be nil.
func (e *Etcd) KeepsOldPermission() bool { return e != nil }

// Identify refuses simple tokens from before the start of this member. If a token contains a log index that this member has not applied, as
// tokens from before a restore do, Identify waits for this index. It accepts a JWT that has outlived its password.
func (e *Etcd) Identify(ctx context.Context, token string) (auth.Identity, error) {
	letters, number, _ := strings.Cut(strings.TrimPrefix(token, "Bearer "), ".")
	before, err := strconv.ParseUint(number, 10, 64) // the index before that of the entry that has issued the token
	if err != nil {
		id, err := e.self.Auth.Identify(ctx, token)
		if errors.Is(err, auth.ErrOldRevision) {
			return id, nil
		}
		return id, err
	}
	node := e.self.Node
	if e.earlier.hasIssued(letters, before+1) {
		return auth.Identity{}, auth.ErrInvalidToken
	}
	if node.AppliedIndex() < before {
		_ = node.LinearizableRead(ctx) // usually, this member only lags; the loop handles all other cases
	}
	for node.AppliedIndex() < before {
		if err := routine.Sleep(ctx, appliedPollInterval); err != nil {
			return auth.Identity{}, err
		}
	}
	return e.self.Auth.Identify(ctx, token)
}
