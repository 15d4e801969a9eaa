package localcluster

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"testing"
	"time"
)

func TestCertificates(t *testing.T) {
	files := Plan{Dir: t.TempDir()}.Certificates()
	if _, err := files.Client(); err != nil {
		t.Fatal(err)
	}
	made := func() string {
		text, err := os.ReadFile(files.Authority)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	first := made()
	config, err := files.Client()
	if err != nil || made() != first {
		t.Errorf("valid certificates were replaced: %v", err)
	}
	leaf := config.Certificates[0].Leaf
	if leaf.Subject.CommonName != "client" || len(leaf.ExtKeyUsage) != 1 || leaf.ExtKeyUsage[0] != x509.ExtKeyUsageClientAuth {
		t.Errorf("the client's certificate: %v, %v", leaf.Subject, leaf.ExtKeyUsage)
	}
	member, err := tls.LoadX509KeyPair(files.memberCert, files.memberKey)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"127.0.0.1", "localhost", "::1"} {
		if _, err := member.Leaf.Verify(x509.VerifyOptions{Roots: config.RootCAs, DNSName: host}); err != nil {
			t.Errorf("the members' certificate for %s: %v", host, err)
		}
	}
	if left := time.Until(member.Leaf.NotAfter); left < certificateLife-time.Hour || left > certificateLife {
		t.Errorf("valid for %v", left)
	}
	if info, err := os.Stat(files.memberKey); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key's file: %v, %v", info.Mode(), err)
	}
	// Files from two different authorities are replaced.
	other := Plan{Dir: t.TempDir()}.Certificates()
	if _, err := other.Client(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(other.Authority, files.Authority); err != nil {
		t.Fatal(err)
	}
	mixed := made()
	if _, err := files.Client(); err != nil || made() == mixed {
		t.Errorf("files from different authorities are used: %v", err)
	}
}

func TestCertificateFollowsHost(t *testing.T) {
	plan := Plan{Dir: t.TempDir()}
	for _, plan.Host = range []string{"", "192.0.2.7"} {
		if _, err := plan.Certificates().Client(); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := tls.LoadX509KeyPair(plan.Certificates().memberCert, plan.Certificates().memberKey)
	if err == nil {
		err = errors.Join(pair.Leaf.VerifyHostname(plan.Host), pair.Leaf.VerifyHostname("host.docker.internal"))
	}
	if err != nil {
		t.Error(err)
	}
}
