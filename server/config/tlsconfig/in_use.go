package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"slices"
)

// UsedCertificate is a certificate that connections depend on.
type UsedCertificate struct {
	*x509.Certificate
	File string
	Auto bool // whether SelfSign has created it
}

// InUse reads the files, and returns the certificates that this member presents, and their authorities. For a file that
// is invalid at the moment, it returns the previous content. A certificate may occur more than once.
func (r *Keyring) InUse() (used []UsedCertificate) {
	for _, p := range slices.Compact([]*pair{r.own, r.outgoing}) {
		if p == nil {
			continue
		}
		var issuer []byte         // of the last certificate in the chain
		chain, _ := p.LastValid() // Open has loaded all files
		for _, der := range chain.Certificate {
			if cert, err := x509.ParseCertificate(der); err == nil { // handshakes report the error
				used = append(used, UsedCertificate{cert, p.Paths[0], p == r.own && r.settings.SelfSigned()})
				issuer = cert.RawIssuer
			}
		}
		if a := r.authorities; a != nil {
			trusted, _ := a.LastValid()
			used = append(used, UsedCertificate{Certificate: trusted.needed(issuer), File: a.Paths[0]})
		}
	}
	return used
}

// needed returns the authority with the given name that expires last. If none has this name, it chooses among all. The
// others do not count, because files often keep authorities that have been replaced.
func (a *authorities) needed(name []byte) *x509.Certificate {
	candidates := slices.DeleteFunc(slices.Clone(a.list), func(c *x509.Certificate) bool {
		return !bytes.Equal(c.RawSubject, name)
	})
	if len(candidates) == 0 {
		candidates = a.list
	}
	return slices.MaxFunc(candidates, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}
