package backend

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A key in a branch that has become lower hides no pair, but the next change of its child would break the tree.
func TestLoweredKeyInBranch(t *testing.T) {
	b := open(t, Config{})
	for i := 2; i < 20; i++ {
		put(b, i, strings.Repeat("v", dbfile.NewPageBytes/4))
	}
	flush(t, b)
	must(t, b.Verify(t.Context()))
	data, err := os.ReadFile(b.Path())
	must(t, err)
	root := b.state.Load().shared.buckets[schema.Key].Root()
	element := int64(root)*int64(dbfile.NewPageBytes) + 2*16 // the second one
	key := element + int64(binary.LittleEndian.Uint32(data[element:]))
	_, err = b.current.file.WriteAt([]byte{'_' - 1}, key+8) // between the main and the sub revision
	must(t, err)
	if err := b.Verify(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Verify returns %v", err)
	}
	must(t, b.Close())
	if problems, err := Check(t.Context(), b.Path()); len(problems) == 0 {
		t.Errorf("Check finds no problem, and returns %v", err)
	}
}

func TestVerifyPausesDuringDefrag(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := holed(t, Config{}, 100)
		defer closeAndCheck(t, b)
		verified := make(chan error, 1)
		begin := sync.OnceFunc(func() { go func() { verified <- b.Verify(t.Context()) }() })
		_, err := b.Defrag(t.Context(), DefragOptions{Progress: func(phase string, _, _ int64) {
			begin()
			if time.Sleep(time.Second); len(verified) > 0 {
				t.Errorf("the check has ended during the phase %q", phase)
			}
		}})
		must(t, errors.Join(err, <-verified))
	})
}

// After a quick start, Hash completes the check of the pages. It must not wait for a defragmentation.
func TestHashOfUncheckedFileDuringDefrag(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		path, _ := sealed(t)
		b, _ := startFrom(t, Config{Path: path})
		defer b.Close()
		hash := sync.OnceValues(func() (uint32, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return b.Hash(ctx)
		})
		_, err := b.Defrag(t.Context(), DefragOptions{Progress: func(string, int64, int64) { _, _ = hash() }})
		_, hashErr := hash()
		must(t, errors.Join(err, hashErr))
	})
}
