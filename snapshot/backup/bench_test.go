package backup_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// BenchmarkIdleMember backs up and defragments a member without requests, which may use a second processor.
func BenchmarkIdleMember(b *testing.B) {
	governor := pace.New(false)
	m := openPacedMember(b, filepath.Join(b.TempDir(), "db"), governor)
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 250)
	for i := range 100_000 {
		random.Read(value)
		m.write(fmt.Sprintf("key%d=%x", i, value))
	}
	b.Run("backup", func(b *testing.B) {
		options := backup.Options{Source: m.source, ClusterID: 1, Kind: backup.Full, Compress: true, Pace: governor}
		proctime.Loop(b, func() { options.Repository = repository(b) }, func() {
			_, err := backup.Run(b.Context(), options)
			must(b, err)
		})
	})
	b.Run("defragmentation", func(b *testing.B) {
		proctime.Loop(b, nil, func() {
			_, err := m.backend.Defrag(b.Context(), backend.DefragOptions{})
			must(b, err)
		})
	})
}
