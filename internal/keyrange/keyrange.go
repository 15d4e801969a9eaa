// Package keyrange computes ranges of keys in the encoding of range requests.
package keyrange

import "slices"

// PrefixEnd returns the end of the range that contains all keys with a prefix: "a0" for "a/". If the prefix is empty or consists of 0xff
// bytes, no key is greater than all of them. PrefixEnd then returns "\x00", which stands for a range without an end.
func PrefixEnd(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b < 0xff {
			return append(prefix[:i:i], b+1)
		}
	}
	return []byte{0}
}
