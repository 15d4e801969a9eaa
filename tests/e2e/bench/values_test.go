package main

import (
	"testing"

	"github.com/klauspost/compress/zstd"
)

// Values that repeat would flatter a compressed backup.
func TestStoresDoNotRepeatValues(t *testing.T) {
	var mixed, random []byte
	for next := mixedValues(); len(mixed) < 4<<20; {
		mixed = append(mixed, next(5000)...)
	}
	for _, value := range (synthetic{keys: 100, revisions: 400, valueBytes: 5000, random: true}).changes {
		random = append(random, value...)
	}
	z, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	share := func(data []byte) float64 { return float64(len(z.EncodeAll(data, nil))) / float64(len(data)) }
	if m, r := share(mixed), share(random); m < 0.45 || m > 0.7 || r < 0.95 {
		t.Errorf("mixed values compress to %.2f of their size, and random ones to %.2f", m, r)
	}
}
