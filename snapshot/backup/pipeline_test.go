package backup_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// Hexadecimal text needs half of its size, even if nothing in it repeats.
func TestTextWithoutRepetitionsIsCompressed(t *testing.T) {
	const values, noiseBytes = 20, 150_000
	m := newMember(t)
	random := rand.NewChaCha8([32]byte{})
	noise := make([]byte, noiseBytes)
	for i := range values {
		_, _ = random.Read(noise) // never fails
		m.write(fmt.Sprintf("key%d=%x", i, noise))
	}
	const most = values * noiseBytes * 11 / 10
	if size := m.run(repository(t), backup.Full).Object.SizeBytes; size > most {
		t.Errorf("the backup has %d bytes, want at most %d", size, most)
	}
}
