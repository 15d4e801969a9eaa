package checksums

import (
	"hash/crc32"
	"sync"
)

// Extend returns crc32.Update(sum, table, value) for CRC-32C, without reading the value again. own is the CRC of the
// value alone, and length is its length.
//
// A CRC is linear. So the result is own, plus what becomes of sum during as many zero bytes as the value has. A table
// skips these zeros in strides. The hash of the row modest in tests/e2e/bench shows the gain.
func Extend(sum, own uint32, length int) uint32 {
	for t := strideTable(); length >= strideBytes; length -= strideBytes {
		sum = t[0][byte(sum)] ^ t[1][byte(sum>>8)] ^ t[2][byte(sum>>16)] ^ t[3][sum>>24]
	}
	return own ^ afterZeros(sum, length)
}

const strideBytes = 256

var zeros [strideBytes]byte

// afterZeros returns the register of a CRC after n zero bytes. It undoes the two inversions of crc32.Update.
func afterZeros(register uint32, n int) uint32 {
	return ^crc32.Update(^register, castagnoli, zeros[:n])
}

// strideTable has the result of afterZeros for one stride, for each value of each of the register's four bytes.
var strideTable = sync.OnceValue(func() *[4][256]uint32 {
	var t [4][256]uint32
	for i := range t {
		for b := range t[i] {
			t[i][b] = afterZeros(uint32(b)<<(8*i), strideBytes)
		}
	}
	return &t
})
