package auth

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Simple tokens remain valid when a member restarts, and when a client continues on another member:
//
//   - Keep writes a new token to the database, in the same transaction as the index of its log entry. After a crash, the log issues the
//     later tokens again.
//   - sweep regularly writes to the database when the tokens in use were last used, and tells it to the other members; see Renewed.
//
// The database contains only hashes of tokens, because snapshots and backups contain it, too. The bucket upkeep contains:
//
//	auth/token/ + hash of the token   time (8 bytes) | seal (32 bytes) | name of the user
//	auth/uses                         for each token that was used later than that: hash | time of last use
//
// All times are Unix times in nanoseconds, by this member's clock.
//
// The seal is the hash of the token's hash and the user's stored password. Other programs ignore the tokens in the database. If one of them,
// such as etcd, runs the member for a while and changes a password, it leaves the tokens of the user in the database. Their seals then no
// longer match.
const (
	// rounds is the number of times that sweep runs within the lifetime of a token.
	rounds = 8

	timeBytes = 8
	useBytes  = sha256.Size + timeBytes
)

func tokenKey(id tokenID) []byte { return append([]byte(schema.UpkeepTokens), id[:]...) }

func seal(id tokenID, u *user) []byte {
	sum := sha256.Sum256(append(id[:], u.Password...))
	return sum[:]
}

// Keep writes a simple token to b, so that it remains valid after a restart. Authenticated must have returned the token.
func (s *Store) Keep(b Batch, token string) {
	id := idOf(token)
	found, ok := s.simple.byID.Load(id)
	if !ok {
		return // tokens are not simple, or a draft has left out an expired one
	}
	t := found.(*simpleToken)
	value := slices.Concat(schema.Uint64(uint64(s.wallTime(t.issued))), seal(id, s.current.Load().users[t.username]), []byte(t.username))
	b.Put(schema.Upkeep, tokenKey(id), value)
}

// wallTime converts a time of simpleTokens to a Unix time.
func (s *Store) wallTime(at int64) int64 { return s.cfg.Tokens.now().UnixNano() - s.simple.now() + at }

// loadTokens adds the simple tokens in the database to a draft.
func (s *Store) loadTokens(view *backend.View, users map[string]*user) error {
	now, wall := s.simple.now(), s.cfg.Tokens.now().UnixNano()
	since := func(unix []byte) int64 { // converts a stored time
		at, _ := schema.ParseUint64(unix)
		return now - max(wall-int64(at), 0)
	}
	start, end := schema.NumberedRange(schema.UpkeepTokens)
	err := view.ScanBucket(schema.Upkeep, start, end, func(k, v []byte) error {
		id, name := tokenID{}, ""
		if copy(id[:], k[len(schema.UpkeepTokens):]) == len(id) && len(v) > useBytes {
			name = string(v[useBytes:])
		}
		if u := users[name]; u != nil && bytes.Equal(v[timeBytes:useBytes], seal(id, u)) {
			s.simple.add(id, name, since(v[:timeBytes]))
		}
		return nil
	})
	if err != nil {
		return err
	}
	start, end = schema.KeyRange(schema.UpkeepTokenUses)
	return view.ScanBucket(schema.Upkeep, start, end, func(_, v []byte) error {
		for use := range slices.Chunk(v, useBytes) {
			if len(use) == useBytes {
				s.simple.usedAt(tokenID(use[:sha256.Size]), since(use[sha256.Size:]))
			}
		}
		return nil
	})
}

// UsedToken is a simple token that a client has used on a member.
type UsedToken struct {
	Hash [sha256.Size]byte // of the token
	Idle time.Duration     // since its last use
}

// Renewed returns the channel from which the server receives the tokens that clients have used on this member, to pass them to Renew on the
// other members.
func (s *Store) Renewed() <-chan []UsedToken { return s.renewed }

// Renew extends the lifetimes of tokens that clients have used on another member.
func (s *Store) Renew(used []UsedToken) {
	now := s.simple.now()
	for _, u := range used {
		s.simple.usedAt(u.Hash, now-max(int64(u.Idle), 0))
	}
}

// sweep calls round regularly until the store is closed. It must also do so while the disk is full, so that clients can continue on another
// member.
func (s *Store) sweep() {
	interval := s.cfg.SimpleTTL / rounds
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var late []backend.Op // deletions that may not be in the database yet
	for routine.Await(s.open, ticker.C) == nil {
		ops, used := s.round()
		if len(used) > 0 {
			select {
			case s.renewed <- used:
			default: // the previous ones are still on their way, and tokens in use are announced again in the next round
			}
		}
		ops = append(late, ops...)
		if late = nil; len(ops) == 0 || s.backend == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(s.open, interval)
		_, err := s.backend.Background(ctx, ops)
		if err != nil {
			late = slices.DeleteFunc(ops, func(o backend.Op) bool { return !o.Delete })
		}
		if err != nil && ctx.Err() == nil { // the backend logs why it cannot commit
			s.cfg.Logger.Warn("cannot store which authentication tokens are in use", zap.Error(err))
		}
		cancel()
	}
}

// round removes expired tokens. It returns the resulting changes of the database, and the tokens in use that the other members should know.
func (s *Store) round() (ops []backend.Op, used []UsedToken) {
	now, enough := s.simple.now(), int64(s.cfg.SimpleTTL)/rounds/2
	var uses []byte
	changed := false
	for id, t := range s.simple.all(func(*simpleToken) bool { return true }) {
		last, here := t.lastUse.Load(), t.usedHere.Load()
		if now-last >= int64(s.cfg.SimpleTTL) {
			s.simple.byID.Delete(id)
			ops = append(ops, backend.Op{Bucket: schema.Upkeep, Key: tokenKey(id), Delete: true})
			continue
		}
		if here-t.announced >= enough {
			t.announced = here
			used = append(used, UsedToken{id, time.Duration(now - here)})
		}
		if last-t.stored >= enough {
			t.stored, changed = last, true
		}
		if last > t.issued {
			uses = append(append(uses, id[:]...), schema.Uint64(uint64(s.wallTime(last)))...)
		}
	}
	if changed {
		ops = append(ops, backend.Op{Bucket: schema.Upkeep, Key: []byte(schema.UpkeepTokenUses), Value: uses})
	}
	return ops, used
}
