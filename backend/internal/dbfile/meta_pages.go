package dbfile

import (
	"errors"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
)

// MetaPages returns the meta pages of a transaction.
func MetaPages(tx *bolt.Tx) ([]byte, error) {
	w := headWriter{want: boltfile.MetaPages * tx.DB().Info().PageSize}
	if _, err := tx.WriteTo(&w); err != nil && !errors.Is(err, errHead) {
		return nil, err
	}
	return w.head, nil
}

var errHead = errors.New("the head is complete")

type headWriter struct {
	head []byte
	want int
}

func (w *headWriter) Write(p []byte) (int, error) {
	if len(w.head) >= w.want {
		return 0, errHead
	}
	w.head = append(w.head, p...)
	return len(p), nil
}
