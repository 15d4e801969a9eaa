package proctime

import (
	"os"
	"testing"
)

// Loop runs a benchmark, and also reports the CPU time of all its goroutines. Unlike the duration, this hardly depends
// on the load of the machine. prepare, unless it is nil, runs before each operation, and is not measured.
func Loop(b *testing.B, prepare, operation func()) {
	b.Helper()
	began, err := Of(os.Getpid())
	for b.Loop() {
		if prepare != nil {
			b.StopTimer()
			before, _ := Of(os.Getpid()) // it fails always or never
			prepare()
			after, _ := Of(os.Getpid())
			began += after - before
			b.StartTimer()
		}
		operation()
	}
	if ended, _ := Of(os.Getpid()); err == nil {
		b.ReportMetric(float64(ended-began)/float64(b.N), "cpu-ns/op")
	}
}
