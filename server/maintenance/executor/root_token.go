package executor

import (
	"context"
	"fmt"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/server/state/proposal"
)

// rootTokens creates tokens of the user root, which this member needs to call members that run etcd. This works without the password,
// because a member checks passwords before it proposes the command for a token, and not when it applies the command. This is not a security
// hole: a member can propose any command anyway.
type rootTokens struct {
	auth *auth.Store
	log  proposal.Log
	// last contains the newest simple token. A goroutine that checks or replaces the token first takes it out of the channel, so that only
	// one goroutine at a time creates a token.
	last chan string
}

func newRootTokens(users *auth.Store, log proposal.Log) *rootTokens {
	t := &rootTokens{auth: users, log: log, last: make(chan string, 1)}
	t.last <- ""
	return t
}

// get returns a token of the user root, or "" while authentication is disabled. If a member has refused the last token, the caller must
// pass that token to get a new one.
func (t *rootTokens) get(ctx context.Context, refused string) (string, error) {
	root := t.auth.Root()
	if root.Username == "" {
		return "", nil
	}
	part := t.auth.TokenPart()
	if part == "" {
		token, err := t.auth.Sign("", root)
		return token, explainToken(err)
	}
	var token string
	select {
	case token = <-t.last:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	defer func() { t.last <- token }()
	if token != refused {
		return token, nil
	}
	value, err := t.log.Propose(ctx, &pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{
		Name: root.Username, SimpleToken: part,
	}})
	if done, ok := value.(apply.Authenticated); ok && err == nil {
		token = done.Token
		return token, nil
	}
	return "", explainToken(err)
}

func explainToken(err error) error {
	if err != nil {
		return fmt.Errorf("cannot create a token of the user root: %w", err)
	}
	return nil
}
