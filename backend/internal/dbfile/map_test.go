//go:build unix

package dbfile

import (
	"errors"
	"testing"
)

// TestFileFitsItsMemoryMap checks that a file cannot outgrow its memory map. bbolt cannot
// enlarge the map while there are readers, so the file could not be written any more.
func TestFileFitsItsMemoryMap(t *testing.T) {
	const gigabyte = 1 << 30
	for _, c := range []struct {
		free, file, quota, want int64
		err                     error
	}{
		{free: 40 * gigabyte, file: 1, want: reserveBytes},
		{free: 40 * gigabyte, file: 100 * gigabyte, want: 800 * gigabyte},
		{free: 2000 * gigabyte, file: 1, want: 4000*gigabyte + 2},
		{free: 1 << 62, file: 1, want: MostBytes},
		{free: 2000 * gigabyte, file: 1, quota: 5000 * gigabyte, want: 5000 * gigabyte},
		{err: errors.New("unknown"), file: 1, want: reserveBytes},
	} {
		cfg := Options{InitialMmapBytes: c.quota, FreeBytes: func(string) (int64, error) { return c.free, c.err }}
		if got := mapSizes("d/db", cfg, c.file)[0]; got != min(c.want, MostBytes) {
			t.Errorf("%+v: the map has %d bytes", c, got)
		}
	}
}
