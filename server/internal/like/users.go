package like

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/server/auth"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// appliedLook is the interval at which a call with a token from the future looks at the applied index.
const appliedLook = 50 * time.Millisecond

// users treats simple tokens as etcd does. It also hides the method Exceeds of the store, so package rpc does not remove a permission that a
// grant has failed to replace.
type users struct {
	rpc.Auth
	etcd *Etcd
}

// KeepsWatchers tells package rpc to check the permissions of a watcher only at its creation.
func (users) KeepsWatchers() {}

// Identify refuses simple tokens from before the start of this member. If a token contains a log index that this member has not applied, as
// tokens from before a restore do, Identify waits for this index.
func (u users) Identify(ctx context.Context, token string) (auth.Identity, error) {
	_, number, _ := strings.Cut(token, ".")
	before, err := strconv.ParseUint(number, 10, 64) // the index before that of the entry that has issued the token
	if err != nil {
		return u.Auth.Identify(ctx, token)
	}
	node := u.etcd.member.Node
	if before < u.etcd.member.LogEnd {
		return auth.Identity{}, auth.ErrInvalidToken
	}
	if node.AppliedIndex() < before {
		_ = node.LinearizableRead(ctx) // usually, this member only lags; the loop handles all other cases
	}
	for node.AppliedIndex() < before {
		if err := pace.Sleep(ctx, appliedLook); err != nil {
			return auth.Identity{}, err
		}
	}
	return u.Auth.Identify(ctx, token)
}
