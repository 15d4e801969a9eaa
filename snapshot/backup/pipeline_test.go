package backup_test

import (
	"encoding/base64"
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

// Values that are written again need little space, even if megabytes of other values lie in between.
func TestRepeatedValuesAreCompressed(t *testing.T) {
	m := newMember(t)
	order := rand.New(rand.NewPCG(1, 2))
	noise := make([]byte, 1200)
	writeAndBackUp := func() int64 {
		for _, i := range order.Perm(1000) {
			_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}).Read(noise) // never fails
			m.write(fmt.Sprintf("key%d=%s", i, base64.StdEncoding.EncodeToString(noise)))
		}
		return m.run(repository(t), backup.Full).Object.SizeBytes
	}
	once := writeAndBackUp()
	if twice := writeAndBackUp(); twice > once*9/8 {
		t.Errorf("the backup has grown from %d to %d bytes", once, twice)
	}
}
