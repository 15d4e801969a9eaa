package joining

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// leastSecretBytes is the minimum length of a secret. A shorter one could be guessed from a recorded proof.
const leastSecretBytes = 16

// Secret is the content of --join-token-file. nil means that there is none, and that nobody has to prove anything.
type Secret []byte

// ReadSecret reads the secret from a file. The result is nil if path is empty.
func ReadSecret(path string) (Secret, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.Read(path, textfile.Settings)
	if err != nil {
		return nil, fmt.Errorf("--join-token-file: %w", err)
	}
	text = bytes.TrimSpace(textfile.ToUTF8(text))
	if len(text) < leastSecretBytes {
		return nil, fmt.Errorf("--join-token-file %s: the secret has %d characters, and needs at least %d; create one with "+
			"`openssl rand -hex 32`, and copy the file to all machines", path, len(text), leastSecretBytes)
	}
	return text, nil
}

// The side that has sent a message. A proof contains it, so that an answer cannot be used as a question.
const (
	callerSide = "caller"
	calledSide = "called"
)

const challengeBytes = 32

func newChallenge() []byte {
	challenge := make([]byte, challengeBytes)
	_, _ = rand.Read(challenge) // never fails
	return challenge
}

// prove returns the proof for a message of one side. The challenges are random, so a recorded proof is useless later.
func (s Secret) prove(side string, ofCalled, ofCaller, content []byte) []byte {
	if s == nil {
		return nil
	}
	mac := hmac.New(sha256.New, s)
	for _, part := range [][]byte{[]byte(side), ofCalled, ofCaller, content} {
		_ = binary.Write(mac, binary.BigEndian, uint64(len(part))) // never fails
		mac.Write(part)
	}
	return mac.Sum(nil)
}

// accepts reports whether the proof of a message is valid.
func (s Secret) accepts(proof []byte, side string, ofCalled, ofCaller, content []byte) bool {
	return s == nil || len(ofCalled) == challengeBytes && len(ofCaller) == challengeBytes &&
		hmac.Equal(proof, s.prove(side, ofCalled, ofCaller, content))
}
