package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// watch returns the value of some files. They are read each time the value is used, so that changes take effect
// immediately.
func watch[T any](parse func(contents [][]byte) (T, error), paths ...string) *textfile.Watched[T] {
	return &textfile.Watched[T]{Paths: paths, Limit: textfile.Certificates, Parse: parse}
}

// pair is a certificate and its key.
type pair = textfile.Watched[*tls.Certificate]

func newPair(certFile, keyFile string) *pair {
	return watch(func(contents [][]byte) (*tls.Certificate, error) {
		cert, err := tls.X509KeyPair(textfile.ToUTF8(contents[0]), textfile.ToUTF8(contents[1]))
		if err != nil {
			return nil, fmt.Errorf("%s and %s: %w", certFile, keyFile, err)
		}
		return &cert, nil
	}, certFile, keyFile)
}

// authorities are the CA certificates of a file.
type authorities struct {
	pool *x509.CertPool
	list []*x509.Certificate // not empty
}

func newAuthorities(path string) *textfile.Watched[*authorities] {
	return watch(func(contents [][]byte) (*authorities, error) {
		found := &authorities{pool: x509.NewCertPool()}
		for rest := textfile.ToUTF8(contents[0]); ; {
			var block *pem.Block
			if block, rest = pem.Decode(rest); block == nil {
				break
			}
			if block.Type != "CERTIFICATE" {
				continue
			}
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			found.pool.AddCert(cert)
			found.list = append(found.list, cert)
		}
		if len(found.list) == 0 {
			return nil, fmt.Errorf("%s contains no certificate in PEM format", path)
		}
		return found, nil
	}, path)
}

// errNoPair is returned by handshakes if no certificate is configured.
var errNoPair = errors.New("tlsconfig: no certificate and key are configured")
