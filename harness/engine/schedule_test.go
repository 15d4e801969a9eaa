package engine_test

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/faults"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// TestSchedule checks that each test suffers the same faults, and that the observer's requests do not count.
func TestSchedule(t *testing.T) {
	schedule := Must(faults.ParseSchedule("2:lost-answer,3:compacted"))
	c, client := Start(t, func(s *engine.Settings) { s.Speed, s.Schedule = 0, schedule })
	for range 2 {
		Do(t, c, "reset")
		observer := Named(t, c, "observer")
		watch := client.Watch(Request(t), "other", clientv3.WithCreatedNotify())
		<-watch
		var errs []error
		for range 4 {
			Count(t, observer, "k")
			_, err := client.Put(Request(t), "k", "")
			errs = append(errs, err)
		}
		if !slices.Equal(errs, []error{nil, rpctypes.ErrTimeout, nil, nil}) {
			t.Errorf("the puts have ended with %v", errs)
		}
		if response := <-watch; !errors.Is(response.Err(), rpctypes.ErrCompacted) {
			t.Errorf("the watcher has received %+v", response)
		}
	}
	for _, text := range []string{"late", "0:late", "1:hang", "1:late,1:unavailable"} {
		if _, err := faults.ParseSchedule(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
