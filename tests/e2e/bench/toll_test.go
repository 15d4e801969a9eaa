package main

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestMeasureToll(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var puts atomic.Int64
		task := func() error {
			puts.Add(200)
			time.Sleep(4 * time.Second)
			return nil
		}
		time.AfterFunc(time.Second, func() { puts.Add(180) })
		time.AfterFunc(7*time.Second, func() { puts.Add(220) })
		got, err := measureToll(t.Context(), &puts, 2*time.Second, task)
		if want := (tollResult{seconds: 4, during: 50, usual: 100}); got != want || err != nil {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
		if _, err := measureToll(t.Context(), &puts, 2*time.Second, task); err != errNothingDone {
			t.Errorf("without a usual rate, the error is %v", err)
		}
	})
}
