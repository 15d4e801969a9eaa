package machine

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// FlipBit inverts the lowest bit of the bytes at the given offsets of a file.
func FlipBit(file string, offsets ...int64) error {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, 1)
	for _, offset := range offsets {
		if _, err := f.ReadAt(b, offset); err != nil {
			return fmt.Errorf("reading %s at offset %d: %w", file, offset, err)
		}
		b[0] ^= 1
		if _, err := f.WriteAt(b, offset); err != nil {
			return err
		}
	}
	return nil
}

// DamageAnyValue inverts a bit of a value from the middle of the member's history, and returns its offset in the database
// file. The history of the member then differs from that of the others. If the database contains no value,
// DamageAnyValue inverts a bit in the middle of the file.
func (m *Machine) DamageAnyValue() (int64, error) {
	var offsets []int64
	for tries := 5; offsets == nil; tries-- {
		database, err := os.ReadFile(m.DatabaseFile())
		if err != nil {
			return 0, err
		}
		offsets, err = offsetsOfValue(database, filepath.Dir(m.Dir))
		switch {
		case err == nil && offsets != nil:
		case tries == 0 || m.server.Load() == nil:
			offsets = []int64{int64(len(database) / 2)}
		default:
			time.Sleep(time.Second) // the member has not written its changes to the file yet, or was writing to it
		}
	}
	return offsets[0], FlipBit(m.DatabaseFile(), offsets...)
}

// offsetsOfValue selects a value from the middle of the history, and returns the offset of its middle byte. There may be
// several offsets, because free pages can contain older copies of the value. The result is nil if there is no value.
//
// The database is copied to dir to read it, because a running member has locked the original.
func offsetsOfValue(database []byte, dir string) (offsets []int64, err error) {
	dir, err = os.MkdirTemp(dir, "damage-*")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "db")
	if err := os.WriteFile(path, database, 0o600); err != nil {
		return nil, err
	}
	file, err := backend.OpenFile(context.Background(), path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var changes [][]byte // valid until the file is closed
	err = file.Scan(schema.Key, nil, nil, func(_, change []byte) error {
		changes = append(changes, change)
		return nil
	})
	if err != nil {
		return nil, err
	}
	half := len(changes) / 2
	for _, change := range slices.Concat(changes[half:], changes[:half]) {
		var pair mvccpb.KeyValue
		if err := pair.UnmarshalVT(change); err != nil || len(pair.Value) == 0 {
			continue // a deletion, or damaged already
		}
		offsets = copiesOf(change, database)
		for i := range offsets {
			offsets[i] += int64(bytes.LastIndex(change, pair.Value) + len(pair.Value)/2)
		}
		return offsets, nil
	}
	return nil, nil
}

// copiesOf returns the offsets of all copies of a piece of data in a database.
func copiesOf(piece, database []byte) (offsets []int64) {
	for end := 0; ; end += len(piece) {
		next := bytes.Index(database[end:], piece)
		if next < 0 {
			return offsets
		}
		end += next
		offsets = append(offsets, int64(end))
	}
}

// DamageValue inverts a bit in every copy of a value in the member's database file. Old copies of a page may still be in
// the file.
func (m *Machine) DamageValue(value string) error {
	var content []byte
	for range 50 {
		// A commit in progress could replace the damaged page with an undamaged copy, so it must end first.
		time.Sleep(5 * time.Second)
		var err error
		if content, err = os.ReadFile(m.DatabaseFile()); err != nil {
			return err
		}
		if bytes.Contains(content, []byte(value)) {
			break
		}
	}
	offsets := copiesOf([]byte(value), content)
	if offsets == nil {
		return fmt.Errorf("%q is missing in the database", value)
	}
	return FlipBit(m.DatabaseFile(), offsets...)
}
