package auth

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/fips140"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// TokenKind is the kind of token selected by --auth-token.
type TokenKind string

const (
	Simple   TokenKind = ""
	JWT      TokenKind = "jwt"
	NoTokens TokenKind = "none"
)

// Tokens is the parsed value of --auth-token.
type Tokens struct {
	Kind TokenKind
	// Method is the name of the signing method in RFC 7518. It and the fields below are used only for JWTs.
	Method string
	// PublicKey and PrivateKey are the paths of PEM files. For the HS methods, the file PrivateKey contains the secret. Without
	// PrivateKey, tokens can be verified but not issued.
	PublicKey, PrivateKey string
	// TTL is the time after which a token expires.
	TTL time.Duration
	// Now returns the current time, which determines whether a token has expired. If nil, the system's clock is used.
	Now func() time.Time
}

func (t Tokens) now() time.Time {
	if t.Now == nil {
		return time.Now()
	}
	return t.Now()
}

// defaultSignedTTL is the default TTL of a JWT. It is the same as in etcd.
const defaultSignedTTL = 5 * time.Minute

// ParseTokens parses the value of --auth-token: `simple`, an empty string for no tokens at all, or
// `jwt,sign-method=M,priv-key=F,pub-key=F,ttl=5m`.
func ParseTokens(spec string) (Tokens, error) {
	kind, rest, _ := strings.Cut(spec, ",")
	options := map[string]string{}
	for option := range strings.SplitSeq(rest, ",") {
		if rest == "" {
			break
		}
		name, value, ok := strings.Cut(option, "=")
		if _, twice := options[name]; !ok || twice {
			return Tokens{}, fmt.Errorf("expected name=value pairs after %q, each name at most once, but got %q", kind, option)
		}
		options[name] = value
	}
	switch kind {
	case "":
		return Tokens{Kind: NoTokens}, onlyKnown(options)
	case "simple":
		return Tokens{}, onlyKnown(options)
	case string(JWT):
		return parseJWT(options)
	}
	return Tokens{}, fmt.Errorf("unknown kind of tokens %q: expected simple or jwt", kind)
}

func onlyKnown(options map[string]string, known ...string) error {
	for name := range options {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown option %q", name)
		}
	}
	return nil
}

func parseJWT(options map[string]string) (Tokens, error) {
	t := Tokens{
		Kind: JWT, Method: options["sign-method"], PublicKey: options["pub-key"], PrivateKey: options["priv-key"],
		TTL: defaultSignedTTL,
	}
	if err := onlyKnown(options, "sign-method", "pub-key", "priv-key", "ttl"); err != nil {
		return t, err
	}
	if text, given := options["ttl"]; given {
		ttl, err := time.ParseDuration(text)
		if err != nil || ttl <= 0 {
			return t, fmt.Errorf("ttl=%s: expected a positive duration like 5m", text)
		}
		t.TTL = ttl
	}
	_, err := newSignedTokens(t)
	return t, err
}

// signedTokens issues and verifies JWTs. All members use the same keys. Tokens are not stored.
type signedTokens struct {
	method  jwt.SigningMethod
	ttl     time.Duration
	now     func() time.Time
	private any // nil if tokens can only be verified
	public  any
	parser  *jwt.Parser
}

// claims is the content of a token. A token without a revision gets revision 0, for which CheckRead, CheckWrite and
// CheckUser return ErrUserEmpty.
type claims struct {
	Username string `json:"username"`
	Revision uint64 `json:"revision"`
	// Lineage is that of the issuing cluster. It is 0 if that is unknown, or if another program has issued the token.
	Lineage uint64 `json:"upkeep_lineage,string"`
	jwt.RegisteredClaims
}

func newSignedTokens(t Tokens) (*signedTokens, error) {
	s := &signedTokens{method: jwt.GetSigningMethod(t.Method), ttl: t.TTL, now: t.now}
	if s.method == nil || s.method == jwt.SigningMethodNone {
		return nil, fmt.Errorf("sign-method=%s: expected one of RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 "+
			"HS256 HS384 HS512 EdDSA", t.Method)
	}
	if err := s.readKeys(t); err != nil {
		return nil, err
	}
	s.parser = jwt.NewParser(jwt.WithValidMethods([]string{s.method.Alg()}), jwt.WithTimeFunc(s.now))
	if s.private == nil {
		return s, nil
	}
	// Sign and verify a test token, so that a wrong method or keys that do not match are detected at the start.
	token, err := s.sign(Identity{Username: rootName, Revision: 1}, 0)
	if err != nil {
		return nil, fmt.Errorf("priv-key=%s cannot sign with %s: %w", t.PrivateKey, t.Method, err)
	}
	if _, _, err := s.verify(token); err != nil {
		return nil, fmt.Errorf("pub-key=%s and priv-key=%s do not match", t.PublicKey, t.PrivateKey)
	}
	return s, nil
}

func (s *signedTokens) readKeys(t Tokens) error {
	private, err := readKey("priv-key", t.PrivateKey)
	if err != nil {
		return err
	}
	if _, secret := s.method.(*jwt.SigningMethodHMAC); secret {
		if len(private) == 0 {
			return fmt.Errorf("%s needs priv-key, a file that contains the secret", t.Method)
		}
		const leastFIPSBytes = 14 // crypto/hmac panics with a shorter key
		if fips140.Enforced() && len(private) < leastFIPSBytes {
			return fmt.Errorf("priv-key has %d bytes, and GODEBUG=fips140=only requires at least %d", len(private), leastFIPSBytes)
		}
		s.private, s.public = private, private // every byte counts, because etcd signs with the same file
		return nil
	}
	public, err := readKey("pub-key", t.PublicKey)
	if err != nil {
		return err
	}
	if private == nil && public == nil {
		return fmt.Errorf("%s needs priv-key, or pub-key if this member only verifies tokens", t.Method)
	}
	if private != nil {
		key, err := parsePrivate(s.method, textfile.ToUTF8(private))
		if err != nil {
			return fmt.Errorf("priv-key=%s is not a private key for %s: %w", t.PrivateKey, t.Method, err)
		}
		s.private, s.public = key, key.Public()
	}
	if public != nil {
		if s.public, err = parsePublic(s.method, textfile.ToUTF8(public)); err != nil {
			return fmt.Errorf("pub-key=%s is not a public key for %s: %w", t.PublicKey, t.Method, err)
		}
	}
	return nil
}

func readKey(option, path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.Read(path, textfile.Certificates)
	if err == nil && len(bytes.TrimSpace(text)) == 0 {
		err = errors.New("the file is empty")
	}
	if err != nil {
		return nil, fmt.Errorf("%s=%s: %w", option, path, err)
	}
	return text, nil
}

func parsePrivate(method jwt.SigningMethod, text []byte) (crypto.Signer, error) {
	switch method.(type) {
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return jwt.ParseRSAPrivateKeyFromPEM(text)
	case *jwt.SigningMethodECDSA:
		return jwt.ParseECPrivateKeyFromPEM(text)
	}
	key, err := jwt.ParseEdPrivateKeyFromPEM(text)
	if err != nil {
		return nil, err
	}
	return key.(ed25519.PrivateKey), nil
}

func parsePublic(method jwt.SigningMethod, text []byte) (any, error) {
	switch method.(type) {
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return jwt.ParseRSAPublicKeyFromPEM(text)
	case *jwt.SigningMethodECDSA:
		return jwt.ParseECPublicKeyFromPEM(text)
	}
	return jwt.ParseEdPublicKeyFromPEM(text)
}

func (s *signedTokens) sign(id Identity, lineage uint64) (string, error) {
	if s.private == nil {
		return "", ErrVerifyOnly
	}
	return jwt.NewWithClaims(s.method, jwt.MapClaims{
		"username": id.Username, "revision": id.Revision, "exp": s.now().Add(s.ttl).Unix(),
		"upkeep_lineage": strconv.FormatUint(lineage, 10),
	}).SignedString(s.private)
}

func (s *signedTokens) verify(text string) (id Identity, lineage uint64, err error) {
	var parsed claims
	_, err = s.parser.ParseWithClaims(text, &parsed, func(*jwt.Token) (any, error) { return s.public, nil })
	if err != nil || parsed.Username == "" {
		return Identity{}, 0, ErrInvalidToken
	}
	return Identity{Username: parsed.Username, Revision: parsed.Revision}, parsed.Lineage, nil
}
