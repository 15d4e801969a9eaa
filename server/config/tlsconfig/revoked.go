package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// revoked has the serial numbers of revoked certificates, in hexadecimal, by the name of the authority.
type revoked map[string]map[string]bool

func newRevocations(path string) *textfile.Watched[revoked] {
	return watch(func(contents [][]byte) (revoked, error) {
		lists, err := parseLists(textfile.ToUTF8(contents[0]))
		if err != nil {
			return nil, fmt.Errorf("%s: revocation list %d: %w", path, len(lists)+1, err)
		}
		all := revoked{}
		for _, list := range lists {
			issuer := list.Issuer.String()
			if all[issuer] == nil {
				all[issuer] = map[string]bool{}
			}
			for _, entry := range list.RevokedCertificateEntries {
				all[issuer][entry.SerialNumber.Text(16)] = true
			}
		}
		return all, nil
	}, path)
}

// parseLists parses one or more revocation lists, each in PEM or DER. After an error, it returns the lists before it.
// It skips only text and other kinds of PEM blocks, because a list that is skipped would admit revoked certificates.
func parseLists(rest []byte) (lists []*x509.RevocationList, err error) {
	begin := []byte("-----BEGIN")
	for {
		rest = bytes.TrimLeft(rest, " \t\r\n\ufeff")
		list, err := x509.ParseRevocationList(rest)
		if err == nil {
			lists, rest = append(lists, list), rest[len(list.Raw):]
			continue
		}
		text, _, isPEM := bytes.Cut(rest, begin)
		if isBinary := bytes.ContainsFunc(text, func(r rune) bool { return r < '\t' }); isBinary {
			return lists, err
		}
		if !isPEM {
			break
		}
		block, after := pem.Decode(rest)
		if block == nil || bytes.Count(rest[:len(rest)-len(after)], begin) > 1 { // Decode skips malformed blocks
			return lists, errors.New("its PEM block is incomplete or malformed")
		}
		if list, err = x509.ParseRevocationList(block.Bytes); err == nil {
			lists = append(lists, list)
		} else if block.Type == "X509 CRL" {
			return lists, err
		}
		rest = after
	}
	if len(lists) == 0 {
		return nil, errors.New("found none in PEM or DER format")
	}
	return lists, nil
}

// check returns an error if one of the certificates was revoked. Authorities may use the same serial numbers, so the
// lists of a certificate's own authority decide. If it has none, every list counts, as in etcd.
func (r revoked) check(certs []*x509.Certificate) error {
	for _, cert := range certs {
		serial, own := cert.SerialNumber.Text(16), cert.Issuer.String()
		for issuer, serials := range r {
			if serials[serial] && (issuer == own || r[own] == nil) {
				return fmt.Errorf("certificate serial %s revoked", serial)
			}
		}
	}
	return nil
}
