package soak

import (
	"fmt"
	"slices"
	"time"
)

// Sample holds the resources that one member uses at one moment.
type Sample struct {
	At          time.Duration `json:"at"`
	MemoryBytes int64         `json:"memory_bytes"` // anonymous memory; excludes the mapped database, whose pages the kernel can reclaim
	DiskBytes   int64         `json:"disk_bytes"`   // allocated for the data directory
	Files       int64         `json:"files"`        // in the data directory
	Goroutines  int64         `json:"goroutines"`
	Descriptors int64         `json:"descriptors"`
}

// String returns the sample on one line.
func (s Sample) String() string {
	return fmt.Sprintf("%8v  memory %5.1f MiB  disk %6.1f MiB in %2d files  %4d goroutines  %3d descriptors", s.At.Round(time.Second),
		mib(s.MemoryBytes), mib(s.DiskBytes), s.Files, s.Goroutines, s.Descriptors)
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }

// limit is the maximum growth of a resource, from the median in the first quarter of the samples to that in the last
// quarter: last <= factor*first + slack.
type limit struct {
	name   string
	of     func(Sample) int64
	factor float64
	slack  float64
}

// limits returns the limits that Judge applies. The slack covers usage that changes in steps: a log segment of 64 MiB
// that was allocated in advance, one more raft snapshot, or a garbage collection that is due.
func limits() []limit {
	return []limit{
		{"memory", func(s Sample) int64 { return s.MemoryBytes }, 1.3, 64 << 20},
		{"disk", func(s Sample) int64 { return s.DiskBytes }, 1.2, 136 << 20},
		{"files", func(s Sample) int64 { return s.Files }, 1, 8},
		{"goroutines", func(s Sample) int64 { return s.Goroutines }, 1.2, 40},
		{"descriptors", func(s Sample) int64 { return s.Descriptors }, 1.2, 16},
	}
}

// Judge compares the first and the last quarter of the samples. It returns one message for each resource that grew
// beyond its limit. samples must be in order and exclude the warm-up.
func Judge(samples []Sample) []string {
	quarter := len(samples) / 4
	if quarter == 0 {
		return nil
	}
	var grown []string
	for _, l := range limits() {
		first, last := median(samples[:quarter], l.of), median(samples[len(samples)-quarter:], l.of)
		if most := float64(first)*l.factor + l.slack; float64(last) > most {
			grown = append(grown, fmt.Sprintf("%s grew from %d to %d, more than the allowed %.0f", l.name, first, last, most))
		}
	}
	return grown
}

func median(samples []Sample, of func(Sample) int64) int64 {
	var all []int64
	for _, s := range samples {
		all = append(all, of(s))
	}
	slices.Sort(all)
	return all[len(all)/2]
}
