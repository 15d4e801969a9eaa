package main

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The time of a row is that of one run. A sum would hide a fast server, which fits more runs into the same time.
func TestRepeatedRowTakesTheTimeOfOneRun(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for repeatFor, wantRuns := range map[time.Duration]int{0: 1, 5 * time.Second: 3} {
			runs := 0
			row := upkeepRow{repeatFor: repeatFor, do: func(context.Context, *cluster, *clientv3.Client) error {
				runs++
				time.Sleep(2 * time.Second)
				return nil
			}}
			took, err := row.run(t.Context(), nil, nil)
			if err != nil || took != 2*time.Second || runs != wantRuns {
				t.Errorf("repeated for %v: %d runs of %v, %v; want %d of 2s", repeatFor, runs, took, err, wantRuns)
			}
		}
	})
}
