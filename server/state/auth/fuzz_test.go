package auth

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
)

// FuzzJWT checks that only signed tokens are accepted, whatever method the token claims to use.
func FuzzJWT(f *testing.F) {
	key := filepath.Join(f.TempDir(), "key")
	if err := os.WriteFile(key, []byte("between the members"), 0o600); err != nil {
		f.Fatal(err)
	}
	kind, err := ParseTokens("jwt,sign-method=HS256,ttl=1000h,priv-key=" + key)
	if err != nil {
		f.Fatal(err)
	}
	tokens, err := newSignedTokens(kind)
	if err != nil {
		f.Fatal(err)
	}
	genuine, err := tokens.sign(Identity{Username: "root", Revision: 5}, 0)
	if err != nil {
		f.Fatal(err)
	}
	parts := strings.Split(genuine, ".")
	f.Add(genuine)
	f.Add("eyJhbGciOiJub25lIiwidHlwIjoiSldUIn0." + parts[1] + ".") // "alg": "none"
	f.Add(parts[0] + "." + parts[1] + ".")
	f.Add("..")
	f.Fuzz(func(t *testing.T, text string) {
		id, _, err := tokens.verify(text)
		if err != nil {
			return
		}
		// The signature does not use all bits of its last character, so several characters are valid there.
		if p := strings.Split(text, "."); len(p) != 3 || p[2][:len(p[2])-1] != parts[2][:len(parts[2])-1] || id.Username != "root" {
			t.Errorf("forged token %q was accepted for %+v", text, id)
		}
	})
}

// FuzzTokenSpec checks that ParseTokens accepts a value or returns a proper error.
func FuzzTokenSpec(f *testing.F) {
	for _, spec := range []string{"simple", "jwt,sign-method=RS256,pub-key=a,priv-key=b,ttl=5m", "jwt", "", "simple,a", "jwt,="} {
		f.Add(spec)
	}
	f.Fuzz(func(t *testing.T, spec string) {
		if _, err := ParseTokens(spec); err != nil && err.Error() == "" {
			t.Errorf("%q: the error has no text", spec)
		}
	})
}

// FuzzSimpleToken checks that only the issued token is accepted, with or without the prefix "Bearer ".
func FuzzSimpleToken(f *testing.F) {
	b, err := backend.Open(backend.Config{Path: filepath.Join(f.TempDir(), "db"), NoSync: true})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { b.Close() })
	s, err := Open(b, Config{BcryptCost: 4, Applied: func() uint64 { return 9 }, CatchUp: func(context.Context) error { return nil }})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(s.Close)
	now := s.current.Load().clone()
	now.enabled = true
	s.current.Store(now)
	const genuine = "qrstuvwxyzabcdef.7"
	s.simple.add(idOf(genuine), "root", s.simple.now())
	for _, text := range []string{genuine, "Bearer " + genuine, "Bearer Bearer " + genuine, genuine + "0", "qrstuvwxyzabcdef.07",
		"qrstuvwxyzabcdef", ".", "qrstuvwxyzabcdef.99", "qrstuvwxyzabcdef.18446744073709551616", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, err := s.Identify(t.Context(), text)
		if isOne := strings.TrimPrefix(text, "Bearer ") == genuine; isOne != (err == nil) {
			t.Errorf("%q: %+v, %v", text, id, err)
		}
	})
}
