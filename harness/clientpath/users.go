package clientpath

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// userKey is the metadata in which the stand-in names the user of its client.
const userKey = "upkeep-user-bin"

func certificateOf(user string) credentials.TLSInfo {
	chain := []*x509.Certificate{{Subject: pkix.Name{CommonName: user}}}
	return credentials.TLSInfo{
		State:          tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}},
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
	}
}

// logins maps the tokens of a client to their users. The stand-in cannot use the tokens themselves: they expire, and a
// client would then log in again. The empty token has the last user who tried to log in without getting a token.
type logins struct{ sync.Map }

// userOf returns the user of a call. It returns root if the token is unknown.
func (l *logins) userOf(ctx context.Context) string {
	md, _ := metadata.FromIncomingContext(ctx)
	token := cmp.Or(slices.Concat(md[rpctypes.TokenFieldNameGRPC], md[rpctypes.TokenFieldNameSwagger])...)
	if user, known := l.Load(token); known {
		return user.(string)
	} else if token != "" {
		return "root"
	}
	if caller, ok := peer.FromContext(ctx); ok {
		if info, _ := caller.AuthInfo.(credentials.TLSInfo); len(info.State.VerifiedChains) > 0 {
			return info.State.VerifiedChains[0][0].Subject.CommonName
		}
	}
	return ""
}

// oldTokens is the set of the simple tokens that were issued before a reset. Such a token ends with a dot and an index
// of the Raft log. etcd does not look at it before it has applied this index, so a client that outlives its test would
// hang if the next test writes less. After a restore, that also happens in production, so it remains.
type oldTokens struct{ sync.Map }

// takeFrom empties the logins of a client, and adds their simple tokens to the set.
func (o *oldTokens) takeFrom(l *logins) {
	for token := range l.Range {
		if strings.Count(token.(string), ".") == 1 { // a JWT has two dots
			o.Store(token, nil)
		}
	}
	l.Clear()
}

// withoutIndex sets the index to 0 if a call has an old token. The member then refuses the token at once, and the
// client logs in again.
func (o *oldTokens) withoutIndex(ctx context.Context) context.Context {
	for _, key := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		token := strings.TrimPrefix(cmp.Or(metadata.ValueFromIncomingContext(ctx, key)...), "Bearer ")
		if _, old := o.Load(token); old {
			letters, _, _ := strings.Cut(token, ".")
			md, _ := metadata.FromIncomingContext(ctx)
			md.Set(key, letters+".0")
			ctx = metadata.NewIncomingContext(ctx, md)
		}
	}
	return ctx
}
