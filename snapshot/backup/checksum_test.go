package backup

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"testing"
)

// TestChecksum reuses one buffer for writes of many sizes, while the member changes between idle and busy.
func TestChecksum(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	rng := rand.New(source)
	var want, got bytes.Buffer
	c := newChecksum(&got, func() bool { return rng.IntN(3) > 0 })
	buffer := make([]byte, 3*checksumBytes)
	for range 40 {
		p := buffer[:rng.IntN(len(buffer)>>rng.IntN(12))]
		_, _ = source.Read(p) // never fails
		want.Write(p)
		if n, err := c.Write(p); n != len(p) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(p), err)
		}
		clear(p)
	}
	sum := c.sum()
	if right := sha256.Sum256(want.Bytes()); !bytes.Equal(sum, right[:]) || c.size != int64(want.Len()) {
		t.Errorf("got %x for %d bytes, want %x for %d", sum, c.size, right, want.Len())
	}
	if !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Error("the bytes were not passed on unchanged")
	}
}
