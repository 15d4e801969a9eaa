package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// watched is the parsed value of one or more files. The files are read each time the value is used, so that changes take effect
// immediately. They are parsed again only if their contents have changed.
type watched[T any] struct {
	paths []string
	parse func(contents [][]byte) (T, error)

	mu struct {
		sync.Mutex
		contents [][]byte
		value    T
		loaded   bool // whether any load has succeeded; contents and value are from the latest one that did
	}
}

// load reads the files, and returns their current value.
func (w *watched[T]) load() (T, error) {
	var none T
	contents := make([][]byte, len(w.paths))
	for i, path := range w.paths {
		var err error
		if contents[i], err = textfile.Read(path, textfile.Certificates); err != nil {
			return none, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.loaded && slices.EqualFunc(contents, w.mu.contents, bytes.Equal) {
		return w.mu.value, nil
	}
	value, err := w.parse(contents)
	if err != nil {
		return none, err
	}
	w.mu.contents, w.mu.value, w.mu.loaded = contents, value, true
	return value, nil
}

// last returns the value of the last successful load.
func (w *watched[T]) last() (T, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.value, w.mu.loaded
}

// lastValid reads the files, and returns the value of the last successful load, which must exist.
func (w *watched[T]) lastValid() T {
	_, _ = w.load()
	value, _ := w.last()
	return value
}

// pair is a certificate and its key.
type pair = watched[*tls.Certificate]

func newPair(certFile, keyFile string) *pair {
	return &pair{paths: []string{certFile, keyFile}, parse: func(contents [][]byte) (*tls.Certificate, error) {
		cert, err := tls.X509KeyPair(contents[0], contents[1])
		if err != nil {
			return nil, fmt.Errorf("%s and %s: %w", certFile, keyFile, err)
		}
		return &cert, nil
	}}
}

// authorities are the CA certificates of a file.
type authorities struct {
	pool *x509.CertPool
	list []*x509.Certificate // not empty
}

func newAuthorities(path string) *watched[*authorities] {
	return &watched[*authorities]{paths: []string{path}, parse: func(contents [][]byte) (*authorities, error) {
		found := &authorities{pool: x509.NewCertPool()}
		for rest := contents[0]; ; {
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
	}}
}

// errNoPair is returned by handshakes if no certificate is configured.
var errNoPair = errors.New("tlsconfig: no certificate and key are configured")
