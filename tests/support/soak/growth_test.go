package soak

import (
	"strings"
	"testing"
)

// TestJudge checks that Judge reports each kind of growth, and nothing else.
func TestJudge(t *testing.T) {
	const mib = 1 << 20
	steady := func(change func(i int, s *Sample)) []Sample {
		var all []Sample
		for i := range 100 {
			s := Sample{
				MemoryBytes: int64(80+i%10*4) * mib, DiskBytes: int64(150+i%2*64) * mib, Files: int64(6 + i%3),
				Goroutines: int64(200 + i%7*5), Descriptors: int64(40 + i%5),
			}
			change(i, &s)
			all = append(all, s)
		}
		return all
	}
	tests := []struct {
		name, want string
		change     func(i int, s *Sample)
	}{
		{"steady", "", func(int, *Sample) {}},
		{"one peak", "", func(i int, s *Sample) {
			if i == 90 {
				s.Goroutines, s.MemoryBytes = 5000, 900*mib
			}
		}},
		{"leaking memory", "memory", func(i int, s *Sample) { s.MemoryBytes += int64(i) * 2 * mib }},
		{"a log that is never released", "disk", func(i int, s *Sample) { s.DiskBytes += int64(i/10) * 64 * mib }},
		{"snapshots that pile up", "files", func(i int, s *Sample) { s.Files += int64(i / 5) }},
		{"a goroutine for each client that was", "goroutines", func(i int, s *Sample) { s.Goroutines += int64(i) * 2 }},
		{"connections that stay open", "descriptors", func(i int, s *Sample) { s.Descriptors += int64(i) }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			grown := Judge(steady(test.change))
			if test.want == "" {
				if len(grown) > 0 {
					t.Error(grown)
				}
			} else if len(grown) != 1 || !strings.HasPrefix(grown[0], test.want+" grew") {
				t.Errorf("got %v, want only a message that %s grew", grown, test.want)
			}
		})
	}
}
