package tlsconfig

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// State returns the state of a connection's TLS handshake, or false if the connection does not use TLS. conn is a *tls.Conn, or a
// connection with a method NetConn that wraps one.
func State(conn net.Conn) (tls.ConnectionState, bool) {
	for conn != nil {
		if secure, ok := conn.(interface{ ConnectionState() tls.ConnectionState }); ok {
			return secure.ConnectionState(), true
		}
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	return tls.ConnectionState{}, false
}

// Terminated returns credentials for a gRPC server whose listeners have already performed the handshakes. Services see the client's
// certificate as credentials.TLSInfo. Connections without TLS are reported as such.
func Terminated() credentials.TransportCredentials { return terminated{insecure.NewCredentials()} }

// terminated returns the state of TLS connections. It passes all others to the credentials that it embeds.
type terminated struct {
	credentials.TransportCredentials
}

func (t terminated) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	state, ok := State(conn)
	if !ok {
		return t.TransportCredentials.ServerHandshake(conn)
	}
	info := credentials.TLSInfo{State: state}
	info.SecurityLevel = credentials.PrivacyAndIntegrity
	return conn, info, nil
}

func (terminated) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("tlsconfig: these credentials are for servers")
}

func (t terminated) Clone() credentials.TransportCredentials { return t }
