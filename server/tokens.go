package server

import (
	"context"
	"time"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/server/auth"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/server/peers"
)

// tokenUses exchanges with the other members which simple tokens are in use. Otherwise, a token would expire on the members that its client
// does not call, and the client could not continue there.
type tokenUses struct {
	peerpb.UnimplementedTokensServer
	id      uint64
	auth    *auth.Store
	cluster *member.Cluster
	peers   peers.Connector
}

// announce tells the other members which tokens were used on this one. It ignores errors: members that run etcd or an earlier release do not
// have this call, and a member that is unreachable is told in the next round.
func (t tokenUses) announce(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case used := <-t.auth.Renewed():
			r := &peerpb.UsedTokens{}
			for _, u := range used {
				r.Tokens = append(r.Tokens, &peerpb.UsedToken{Sha256: u.Hash[:], IdleNanos: int64(u.Idle)})
			}
			for _, m := range t.cluster.Members() {
				if m.ID != t.id {
					t.tell(ctx, m.ID, r)
				}
			}
		}
	}
}

func (t tokenUses) tell(ctx context.Context, id uint64, r *peerpb.UsedTokens) {
	ctx, cancel := context.WithTimeout(ctx, peers.ReachTimeout)
	defer cancel()
	if conn, err := t.peers.Conn(id); err == nil {
		_, _ = peerpb.NewTokensClient(conn).Used(ctx, r)
	}
}

// Used implements peerpb.TokensServer.
func (t tokenUses) Used(_ context.Context, r *peerpb.UsedTokens) (*peerpb.UsedTokensResponse, error) {
	var used []auth.UsedToken
	for _, token := range r.Tokens {
		u := auth.UsedToken{Idle: time.Duration(token.IdleNanos)}
		if copy(u.Hash[:], token.Sha256) == len(u.Hash) {
			used = append(used, u)
		}
	}
	t.auth.Renew(used)
	return &peerpb.UsedTokensResponse{}, nil
}

// cancelDeniedWatchers cancels the watchers of users who are deleted or lose a permission, until ctx ends.
func (s *Server) cancelDeniedWatchers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.replica.Auth.Changed():
			s.replica.Hub.CancelDenied()
		}
	}
}
