package tlsconfig

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestNeededAuthority(t *testing.T) {
	var a authorities
	for i, name := range []string{"renewed", "old", "renewed", "new"} {
		a.list = append(a.list, &x509.Certificate{RawSubject: []byte(name), NotAfter: time.Unix(int64(i), 0)})
	}
	for issuer, want := range map[string]int64{"old": 1, "renewed": 2, "new": 3, "unknown": 3} {
		if got := a.needed([]byte(issuer)).NotAfter.Unix(); got != want {
			t.Errorf("a certificate of the issuer %q needs authority %d, want %d", issuer, got, want)
		}
	}
}
