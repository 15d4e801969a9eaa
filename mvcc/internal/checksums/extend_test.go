package checksums

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestExtendEqualsUpdate(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	data := make([]byte, 1<<20)
	_, _ = source.Read(data) // never fails
	lengths := []int{len(data)}
	for length := range 4 * strideBytes {
		lengths = append(lengths, length)
	}
	for _, length := range lengths {
		sum, value := uint32(source.Uint64()), data[:length]
		want := crc32.Update(sum, castagnoli, value)
		if got := Extend(sum, crc32.Checksum(value, castagnoli), length); got != want {
			t.Fatalf("%08x with %d bytes gives %08x, want %08x", sum, length, got, want)
		}
	}
}
