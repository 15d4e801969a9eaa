package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

var examples = map[string]string{
	Lineage: `{"cluster":1234,"successors":{"http://m1:2380":7}}`,
	LogID:   "00000000000000ab 00000000000000cd\n",
}

// written returns the bytes that Write stores.
func written(t testing.TB, name, content string) []byte {
	disk := testfs.NewMem()
	if err := WriteChecked(disk, name, []byte(content)); err != nil {
		t.Fatal(err)
	}
	file, err := vfs.ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// read calls Read for a file with the given bytes.
func read(t *testing.T, name string, file []byte) (string, CheckState, error) {
	disk := testfs.NewMem()
	if err := vfs.WriteFile(disk, "temporary", name, file); err != nil {
		t.Fatal(err)
	}
	content, state, err := ReadChecked(disk, name)
	return string(content), state, err
}

func TestEveryBitIsCorrected(t *testing.T) {
	for name, want := range examples {
		file := written(t, name, want)
		for bit := range len(file) * 8 {
			flipped := bytes.Clone(file)
			flipped[bit/8] ^= 1 << (bit % 8)
			if got, state, err := read(t, name, flipped); got != want || state != Corrected {
				t.Errorf("%q is read as %q, state %d, error %v", flipped, got, state, err)
			}
		}
	}
}

func TestOtherDamageIsNoticed(t *testing.T) {
	for name, want := range examples {
		file := written(t, name, want)
		for i := range len(want) {
			twoBits, zeroed := bytes.Clone(file), bytes.Clone(file)
			twoBits[i] ^= 3
			clear(zeroed[i:])
			for _, damaged := range [][]byte{twoBits, zeroed, file[:i]} {
				if got, _, err := read(t, name, damaged); !errors.Is(err, ErrDamaged) {
					t.Errorf("%q is read as %q, error %v", damaged, got, err)
				}
			}
		}
	}
}

// Upkeep 0.7.0 writes no checksums, and reads the files with json.Unmarshal and fmt.Sscanf.
func TestEarlierReleases(t *testing.T) {
	for name, want := range examples {
		if got, state, err := read(t, name, []byte(want)); got != want || state != Unchecked {
			t.Errorf("%s is read as %q, state %d, error %v", name, got, state, err)
		}
	}
	var record struct{ Cluster int }
	if err := json.Unmarshal(written(t, Lineage, examples[Lineage]), &record); err != nil || record.Cluster != 1234 {
		t.Errorf("decoded %v, error %v", record, err)
	}
	var log, member int
	_, err := fmt.Sscanf(string(written(t, LogID, examples[LogID])), "%x %x", &log, &member)
	if err != nil || log != 0xab || member != 0xcd {
		t.Errorf("scanned %x and %x, error %v", log, member, err)
	}
}

// FuzzRead checks that adding a checksum to an accepted file does not change its content.
func FuzzRead(f *testing.F) {
	for name, content := range examples {
		f.Add([]byte(content))
		f.Add(written(f, name, content))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		for name := range examples {
			want, _, err := read(t, name, file)
			if err != nil {
				continue
			}
			if got, state, err := read(t, name, written(t, name, want)); got != want || state != Sound || err != nil {
				t.Errorf("%q is read as %q, state %d, error %v", want, got, state, err)
			}
		}
	})
}
