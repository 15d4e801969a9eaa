//go:build !386 && !arm && !wasm

package config

import "math"

// mostQuotaBytes means that there is no upper limit.
const mostQuotaBytes = math.MaxInt64
