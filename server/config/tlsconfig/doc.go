// Package tlsconfig creates the TLS configurations of a member from certificate files and rules. There are two for each kind of connection:
// one to accept connections, and one to open them.
//
// In this example, peers must present a certificate with the common name "member":
//
//	settings := tlsconfig.Settings{
//		CertFile: "m1.crt", KeyFile: "m1.key", TrustedCAFile: "ca.crt",
//		CRLFile: "revoked.pem", AllowedCNs: []string{"member"},
//	}
//	ring, err := tlsconfig.Open(tlsconfig.Peer, settings, tlsconfig.Protocol{}, logger)
//	listener := tlsconfig.NewListener(plain, ring.Server(), rejected)
//
// If m1.crt and m1.key are replaced, or a certificate is added to revoked.pem, the next handshake uses the new files, because every
// handshake reads them. They are parsed again only if their contents have changed.
//
// While a replacement is incomplete, the certificate and the key do not match. The member then continues to use the previous pair. If CA
// certificates or revocation lists cannot be read, every handshake fails, because accepting connections without them would be unsafe.
//
// The certificate of the other side is verified in this order. First, crypto/tls verifies the chain up to a CA. Then the revocation list is
// checked, and the allowed common names or host names. For peers, the addresses in the certificate are finally compared with the origin of
// the connection (origin.go). All of this happens during the handshake, so a rejected connection never reaches gRPC or HTTP. Sessions are
// not resumed, because the files may have changed since the checks of the original handshake.
//
// gRPC and HTTP share a port, and the first bytes after the handshake determine which of them gets the connection. So the listener performs
// the handshake, and not gRPC or HTTP. Terminated passes the result of the handshake to gRPC.
//
// SelfSign creates the certificate for --auto-tls. Nothing verifies this certificate, so it protects only against eavesdropping.
package tlsconfig
