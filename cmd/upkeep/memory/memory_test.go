package memory

import (
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"testing"
)

func TestRest(t *testing.T) {
	const mib = 1 << 20
	for available, want := range map[uint64]uint64{0: 0, 64: 32, 100: 50, 256: 192, 1024: 870, 24 << 10: 20890} {
		if got := uint64(share*float64(withRest(available*mib))+0.5*mib) / mib; got != want {
			t.Errorf("of %d MiB, Go may use %d MiB, want %d", available, got, want)
		}
	}
}

func TestInvalidShareKeepsTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	t.Setenv("GOMEMLIMIT", "")
	for value, warns := range map[string]bool{"0.9": false, "": false, "80%": true, "0": true, "2": true, "NaN": true} {
		t.Setenv("AUTOMEMLIMIT", value)
		debug.SetMemoryLimit(math.MaxInt64)
		err, limit := Limit(), debug.SetMemoryLimit(-1)
		if limit == math.MaxInt64 || strings.Contains(fmt.Sprint(err), "AUTOMEMLIMIT") != warns {
			t.Errorf("AUTOMEMLIMIT=%s: the limit is %d, and the error %v", value, limit, err)
		}
	}
}
