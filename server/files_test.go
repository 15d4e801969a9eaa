package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

// TestCheckFiles saves each kind of file as editors do, and then spoils it.
func TestCheckFiles(t *testing.T) {
	const token = "0123456789abcdef"
	dir := t.TempDir()
	at := func(name string) string { return filepath.ToSlash(filepath.Join(dir, name)) }
	save := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ca := certs.NewAuthority(t, "ca")
	pair, signer := ca.Issue(t, certs.Spec{}), ca.Issue(t, certs.Spec{})
	ca.Revoke(t, at("crl"))
	save(at("users"), "root:\n  password-file: password\n")
	save(at("password"), "secret\n")
	save(at("machines"), "m1\nm2\n")
	save(at("token"), token+"\n")
	check := func() error {
		cfg, err := config.Parse([]string{
			"--users-file", at("users"), "--join", at("machines"), "--join-token-file", at("token"),
			"--peer-cert-file", pair.CertFile, "--peer-key-file", pair.KeyFile, "--peer-trusted-ca-file", ca.CertFile,
			"--peer-crl-file", at("crl"), "--auth-token", "jwt,sign-method=ES256,priv-key=" + signer.KeyFile,
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return server.CheckFiles(cfg)
	}
	for _, path := range []string{
		at("users"), at("password"), at("machines"), at("token"), at("crl"),
		pair.CertFile, pair.KeyFile, ca.CertFile, signer.KeyFile,
	} {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text := string(content)
		save(path, "")
		if err := check(); err == nil || !strings.Contains(err.Error(), filepath.Base(path)) {
			t.Errorf("%s is empty, and the error is %v", path, err)
		}
		utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
		variants := map[string]string{
			"a mark": "\ufeff" + text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "UTF-16": utf16,
		}
		for name, variant := range variants {
			save(path, variant)
			if secret, _ := joining.ReadSecret(at("token")); check() != nil || string(secret) != token {
				t.Errorf("%s with %s: %v, and the token is %q", path, name, check(), secret)
			}
		}
		save(path, text)
	}
}
