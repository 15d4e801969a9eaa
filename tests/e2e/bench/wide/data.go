package wide

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// All stored keys begin with stored, and no operation changes their values. The keys of operations begin with scratch.
const (
	stored  = "objects/"
	scratch = "scratch/"
)

// data has the stored keys of a setting, which are the same in each run.
type data struct {
	keys   []string // sorted
	values [][]byte // of the keys
	// written has the positions of the keys in the order of their writes, which has nothing to do with their names.
	written []int
	letters []byte // values are parts of it, so a command line needs no escapes for them
}

// newData returns n keys of 25 to 110 B, in groups of very different sizes. Most values have 10 B to 1 kB. One in a
// hundred has up to 20 kB, and one in ten thousand up to 200 kB.
func newData(n int) *data {
	rng := rand.New(rand.NewPCG(1, 1))
	between := func(low, high float64) int { return int(low * math.Pow(high/low, rng.Float64())) }
	d := &data{letters: make([]byte, 1<<20), written: rng.Perm(n)}
	for i := range d.letters {
		d.letters[i] = byte('a' + rng.IntN(26))
	}
	text := func(size int) []byte { return d.letters[rng.IntN(len(d.letters)-size):][:size] }
	for i := range n {
		d.keys = append(d.keys,
			fmt.Sprintf("%skind%d/space%d/%s-%d", stored, between(1, 30), between(1, 500), text(between(3, 80)), i))
		switch {
		case i%10_000 == 9999:
			d.values = append(d.values, text(between(20_000, 200_000)))
		case i%100 == 99:
			d.values = append(d.values, text(between(1000, 20_000)))
		default:
			d.values = append(d.values, text(between(10, 1000)))
		}
	}
	slices.Sort(d.keys)
	return d
}

// end returns the end of the range of a prefix, whose last byte must not be 0xff.
func end[T string | []byte](prefix T) []byte {
	after := slices.Clone([]byte(prefix))
	after[len(after)-1]++
	return after
}
