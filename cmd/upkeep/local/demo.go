package local

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// The cluster of --demo has a small quota, keeps two hours of history, and defragments a member once a third of the
// quota is free pages. Its load fits, so it runs forever without an operator.
var demoFlags = []string{
	"--quota-backend-bytes=16777216", "--auto-compaction-retention=2h", "--upkeep-settle=15m",
	"--upkeep-defrag-rule=free > 5MiB",
}

const (
	// demoSpeed makes an hour of five seconds, so the first minute shows two rounds of defragmentations.
	demoSpeed = 720

	demoValueBytes = 128 << 10
	demoDataKeys   = 20
	// The load overwrites one key in rounds. In the second of every six hours, an import writes more.
	demoRound                  = 20 * time.Minute
	demoPuts, demoPutsOfImport = 2, 12
)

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

// demoLoad implements engine.Settings.Load.
func demoLoad(ctx context.Context, client func() *clientv3.Client) {
	value := strings.Repeat("x", demoValueBytes)
	// put gives up after an error, as a simple client would. The user may have raised an alarm, or ended the members.
	put := func(count int, key func(int) string) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for i := range count {
			if _, err := client().Put(ctx, key(i), value); err != nil {
				return
			}
		}
	}
	put(demoDataKeys, func(i int) string { return fmt.Sprint("data/", i) })
	for elapsed := time.Duration(0); ctx.Err() == nil; elapsed += demoRound {
		count := demoPuts
		if elapsed/time.Hour%6 == 1 {
			count = demoPutsOfImport
		}
		put(count, func(int) string { return "report" })
		_ = routine.Sleep(ctx, demoRound) // the loop checks ctx
	}
}

// demoText explains the load in the banner.
const demoText = `A client overwrites the key report, and imports more every six hours. To stay
below its quota of 16 MiB, the cluster keeps two hours of history, and its
members take turns to defragment. The console draws their files.
`
