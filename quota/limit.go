package quota

import (
	"cmp"
	"errors"
)

// ErrNoSpace is returned for a request that would make the database exceed its quota, and for any
// request that adds data while a NOSPACE alarm is active.
var ErrNoSpace = errors.New("mvcc: database space exceeded")

// DefaultBytes is the quota if none is configured.
const DefaultBytes int64 = 2 << 30

// Bytes returns the quota for a value of --quota-backend-bytes. It is negative if there is none.
func Bytes(flag int64) int64 { return cmp.Or(flag, DefaultBytes) }

// Fits reports whether a request with the given [Cost] leaves a file below its quota. A request that adds no data
// always fits.
func Fits(cost, fileBytes, quotaBytes int64) bool {
	return cost == 0 || quotaBytes < 0 || fileBytes+cost < quotaBytes
}
