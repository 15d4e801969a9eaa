package main

import (
	"encoding/binary"
	"math/rand/v2"
	"time"
)

// epoch is the reference time of all stamps. A stamp is the time since epoch on the monotonic clock, so adjustments of
// the wall clock do not affect the measured delays.
var epoch = time.Now()

const stampBytes = 8

// stamp encodes a time as the first bytes of a value. Watchers use it to compute the delay of the event.
func stamp(t time.Time) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(t.Sub(epoch))))
}

// stampOf returns the time at the start of a value. ok is false if the value is too short.
func stampOf(value []byte) (t time.Time, ok bool) {
	if len(value) < stampBytes {
		return t, false
	}
	return epoch.Add(time.Duration(binary.BigEndian.Uint64(value))), true
}

func stampedValue(random *rand.Rand, size int, t time.Time) string {
	return stamp(t) + randomValue(random, size)[stampBytes:]
}
