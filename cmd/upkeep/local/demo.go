package local

import (
	"fmt"
	"slices"
	"time"
)

// The cluster of --demo has a small quota, keeps two hours of history, and defragments a member once a third of the
// quota is free pages. Its load fits, so it runs forever without an operator.
var demoFlags = []string{
	"--quota-backend-bytes=16777216", "--auto-compaction-retention=2h", "--upkeep-settle=15m",
	"--upkeep-defrag-rule=free > 5MiB",
}

// demoSpeed makes an hour of five seconds, so the first minute shows two rounds of defragmentations. A
// slow or busy machine falls behind: most of the work is the 3,600 rounds of heartbeats in each second.
const demoSpeed = 720

// useDemo applies --demo to the other options. The user's own clock and flags take precedence.
func (o *options) useDemo() {
	if !o.demo {
		return
	}
	o.Virtual, o.Flags = true, slices.Concat(demoFlags, o.Flags)
	if !o.given["clock"] {
		o.speed = demoSpeed
	}
}

// demoText explains the load in the banner.
const demoText = `A shop uses it. Orders wait in queue/, workers/ with leases pack them as config/
says, and the winner of election/ writes the key report. Large files in zip/
fill the history. To stay below its quota of 16 MiB, the cluster keeps two hours
of history, and its members take turns to defragment.
`

// speedText warns of a fast clock, with which a lease can expire before its client has renewed it once.
func speedText(speed float64) string {
	if speed <= 1 {
		return ""
	}
	hour := time.Duration(float64(time.Hour) / speed).Round(time.Millisecond)
	return fmt.Sprintf("\nThe clock runs up to %g times as fast as yours: an hour takes at least %v.\n"+
		"Type clock 1 before you use leases or locks, or they expire too soon.\n", speed, hour)
}
