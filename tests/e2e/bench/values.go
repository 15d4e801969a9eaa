package main

import (
	"fmt"
	"math/rand/v2"
)

// mixedValues returns a generator of values that do not repeat, and that compress to about half. A third each are
// random bytes, text like JSON with random IDs, and half of both.
func mixedValues() func(size int) string {
	noise := rand.NewChaCha8([32]byte{1})
	random := rand.New(noise)
	return func(size int) string {
		value := make([]byte, 0, size)
		for n, textBytes := 0, size*random.IntN(3)/2; len(value) < textBytes; n++ {
			value = fmt.Appendf(value, `"example.org/field-%02d":{"ready":true,"id":"%016x"},`, n%60, random.Uint64())
		}
		_, _ = noise.Read(value[min(len(value), size):size]) // never fails
		return string(value[:size])
	}
}
