package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"iter"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// DefaultSimpleTTL is the default lifetime of a simple token after its last use.
const DefaultSimpleTTL = 5 * time.Minute

// A simple token consists of 16 random letters, a dot, and a decimal number. The member that proposes the
// authentication chooses the letters. The number is the index of the log entry before the one that issues the token, so
// members add it during apply. Members that run etcd create the same token.
const (
	simpleLetters = 16
	alphabet      = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// tokenID is the SHA-256 hash of a simple token. Members store and exchange only the hash. The token cannot be derived from it, because it is
// random.
type tokenID [sha256.Size]byte

func idOf(token string) tokenID { return sha256.Sum256([]byte(token)) }

// simpleTokens contains the valid simple tokens issued by entries that this member has applied. The time of last use is not a part of the
// replicated state, but members tell each other about it; see Renewed. Lookups need no lock.
type simpleTokens struct {
	ttl   time.Duration
	epoch time.Time
	byID  sync.Map // tokenID -> *simpleToken
}

// simpleToken has times in nanoseconds since epoch.
type simpleToken struct {
	username string
	issued   int64
	lastUse  atomic.Int64 // on any member
	usedHere atomic.Int64 // on this member

	// announced is the last value of usedHere that was passed to the other members, and stored is the last value of lastUse that was written
	// to the database. Only the goroutine that runs sweep uses them.
	announced, stored int64
}

func (t *simpleTokens) init(ttl time.Duration) { t.ttl, t.epoch = ttl, time.Now() }

func (t *simpleTokens) now() int64 { return int64(time.Since(t.epoch)) }

// add adds a token that was issued or last used at the given time.
func (t *simpleTokens) add(id tokenID, username string, at int64) {
	token := &simpleToken{username: username, issued: at, announced: at, stored: at}
	token.lastUse.Store(at)
	token.usedHere.Store(at)
	t.byID.Store(id, token)
}

// user returns the user of a token, and extends the lifetime of the token.
func (t *simpleTokens) user(text string) (string, bool) {
	found, ok := t.byID.Load(idOf(text))
	if !ok {
		return "", false
	}
	token := found.(*simpleToken)
	now := t.now()
	if now-token.lastUse.Load() >= int64(t.ttl) {
		return "", false
	}
	if now-token.usedHere.Load() > int64(t.ttl)/128 { // many requests share a token, so avoid a write for each of them
		token.usedHere.Store(now)
		token.usedAt(now)
	}
	return token.username, true
}

// usedAt extends the lifetime of a token, if it is known. It never shortens it.
func (t *simpleTokens) usedAt(id tokenID, at int64) {
	if found, ok := t.byID.Load(id); ok {
		found.(*simpleToken).usedAt(at)
	}
}

func (t *simpleToken) usedAt(at int64) {
	for last := t.lastUse.Load(); at > last && !t.lastUse.CompareAndSwap(last, at); last = t.lastUse.Load() {
	}
}

// all returns the tokens for which match returns true.
func (t *simpleTokens) all(match func(*simpleToken) bool) iter.Seq2[tokenID, *simpleToken] {
	return func(yield func(tokenID, *simpleToken) bool) {
		t.byID.Range(func(id, token any) bool {
			return !match(token.(*simpleToken)) || yield(id.(tokenID), token.(*simpleToken))
		})
	}
}

// drop removes the tokens for which match returns true, also from the database.
func (t *simpleTokens) drop(b Batch, match func(*simpleToken) bool) {
	for id := range t.all(match) {
		t.byID.Delete(id)
		b.Delete(schema.Upkeep, tokenKey(id))
	}
}

// TokenPart returns the random letters of a new simple token. They are replicated with the authentication, so that all
// members create the same token. For other kinds of tokens, it returns "".
func (s *Store) TokenPart() string {
	if s.cfg.Tokens.Kind != Simple {
		return ""
	}
	letters := make([]byte, 0, simpleLetters)
	var random [2 * simpleLetters]byte
	for len(letters) < simpleLetters {
		_, _ = rand.Read(random[:]) // rand.Read never fails
		for _, r := range random {
			// Skip the values from 208 to 255. Because 208 is a multiple of the alphabet's length, all letters are then
			// equally likely.
			if int(r) < 4*len(alphabet) && len(letters) < simpleLetters {
				letters = append(letters, alphabet[int(r)%len(alphabet)])
			}
		}
	}
	return string(letters)
}

// Authenticated applies the authentication of a user. index is the index of its log entry, and part is the result of
// TokenPart. Authenticated returns the new token if tokens are simple, and otherwise "". In the latter case, Sign
// creates a token for the returned revision.
func (s *Store) Authenticated(index uint64, username, part string) (token string, revision uint64, err error) {
	now := s.current.Load()
	if !now.enabled {
		return "", 0, ErrNotEnabled
	}
	u := now.users[username]
	if u == nil || u.Options.GetNoPassword() {
		return "", 0, ErrAuthFailed
	}
	if part == "" || s.cfg.Tokens.Kind != Simple {
		return "", now.revision, nil
	}
	token = part + "." + strconv.FormatUint(index-1, 10)
	s.issue(idOf(token), username)
	return token, now.revision, nil
}

// Sign returns the token for the client. If tokens are JWTs, it creates and signs one for id. A simple token is
// returned unchanged. If the server issues no tokens, Sign returns ErrAuthFailed.
func (s *Store) Sign(token string, id Identity) (string, error) {
	switch s.cfg.Tokens.Kind {
	case JWT:
		return s.signed.sign(id, s.cfg.Lineage())
	case NoTokens:
		return "", ErrAuthFailed
	}
	return token, nil
}

// Identify returns the identity of the user to whom a token belongs, or ErrInvalidToken. For a JWT that has outlived
// its user, the password or its cluster, it returns the identity together with ErrOldRevision.
func (s *Store) Identify(ctx context.Context, token string) (Identity, error) {
	now := s.current.Load()
	if !now.enabled {
		return Identity{}, nil
	}
	token = strings.TrimPrefix(token, "Bearer ")
	switch s.cfg.Tokens.Kind {
	case JWT:
		return s.identifySigned(now, token)
	case NoTokens:
		return Identity{}, ErrInvalidToken
	}
	// Use the revision from before the lookup of the token. A change of the user removes the tokens first, and
	// publishes the new revision afterwards. So if the lookup still finds such a token, the identity has the old
	// revision, and checks refuse it.
	revision := now.revision
	username, ok := s.simple.user(token)
	if !ok {
		// Another member may have issued the token, by an entry that this member had not applied at the time of the
		// lookup. So repeat the lookup, even if the entry is applied by now.
		if s.IssuedLater(token) {
			if err := s.cfg.CatchUp(ctx); err != nil {
				return Identity{}, err
			}
		}
		revision = s.Revision()
		username, ok = s.simple.user(token)
	}
	if !ok {
		return Identity{}, ErrInvalidToken
	}
	return Identity{Username: username, Revision: revision}, nil
}

// IssuedLater reports whether a token may have been issued by a log entry that this member has not applied yet.
func (s *Store) IssuedLater(token string) bool {
	part, index, found := strings.Cut(token, ".")
	if !found || len(part) != simpleLetters {
		return false
	}
	before, err := strconv.ParseUint(index, 10, 64)
	return err == nil && before >= s.cfg.Applied()
}
