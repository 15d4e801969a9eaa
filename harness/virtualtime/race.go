//go:build race

package virtualtime

// RaceDetector reports whether the program was built with the race detector, which multiplies its use of memory and time.
const RaceDetector = true
