package auth

import (
	"context"
	"encoding/base64"

	"golang.org/x/crypto/bcrypt"
)

// DefaultBcryptCost is the default cost of hashing. It means 2^10 rounds, which take some tens of milliseconds.
const DefaultBcryptCost = bcrypt.DefaultCost

// ValidBcryptCost reports whether bcrypt supports the given cost.
func ValidBcryptCost(cost int) bool { return cost >= bcrypt.MinCost && cost <= bcrypt.MaxCost }

// Hash returns the hash of a password, in the form that is used in commands: the output of bcrypt, encoded as base64. The
// salt is random, so the hash must be computed only once, before the command is proposed.
func (s *Store) Hash(ctx context.Context, password string) (string, error) {
	if len(password) > maxPasswordBytes {
		return "", bcrypt.ErrPasswordTooLong
	}
	if err := s.hashing.begin(ctx); err != nil {
		return "", err
	}
	defer s.hashing.end()
	hashed, err := bcrypt.GenerateFromPassword([]byte(password), s.cfg.BcryptCost)
	if err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(hashed), nil
}

// maxPasswordBytes is the maximum length of a password for bcrypt.
const maxPasswordBytes = 72

// CheckPassword checks the password of a user, and returns the auth revision at which it was correct. The errors are
// ErrNotEnabled, ErrAuthFailed, ErrNoPasswordUser and the error of ctx.
func (s *Store) CheckPassword(ctx context.Context, username, password string) (revision uint64, err error) {
	now := s.current.Load()
	if !now.enabled {
		return 0, ErrNotEnabled
	}
	u := now.users[username]
	switch {
	case u == nil:
		return 0, ErrAuthFailed
	case u.Options.GetNoPassword():
		return 0, ErrNoPasswordUser
	}
	if err := s.hashing.begin(ctx); err != nil {
		return 0, err
	}
	defer s.hashing.end()
	if bcrypt.CompareHashAndPassword(u.Password, []byte(password)) != nil {
		return 0, ErrAuthFailed
	}
	return now.revision, nil
}
