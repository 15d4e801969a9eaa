package auth

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The mode is fixed when a process starts, so the test runs itself again.
func TestShortSecretInFIPSMode(t *testing.T) {
	if !fips140.Enforced() {
		again := exec.Command(os.Args[0], "-test.run=^TestShortSecretInFIPSMode$")
		again.Env = append(os.Environ(), "GODEBUG=fips140=only")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	open := func(secretBytes int) error {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(strings.Repeat("s", secretBytes)), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := newSignedTokens(Tokens{Method: "HS256", PrivateKey: path, TTL: time.Minute, Now: time.Now})
		return err
	}
	if err := open(13); err == nil || !strings.Contains(err.Error(), "requires at least 14") {
		t.Errorf("13 bytes: %v", err)
	}
	if err := open(14); err != nil {
		t.Errorf("14 bytes: %v", err)
	}
}
