package clientpath

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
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
