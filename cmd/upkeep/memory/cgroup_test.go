package memory

import (
	"errors"
	"fmt"
	"testing"
)

// TestAvailable checks that an unreadable limit does not count as no limit.
func TestAvailable(t *testing.T) {
	unreadable := errors.New("unreadable")
	var limit uint64
	var limitErr, machineErr error
	a := &available{
		known:   noLimit,
		machine: func() (uint64, error) { return 1000, machineErr },
		cgroup:  func() (uint64, error) { return limit, limitErr },
	}
	for i, step := range []struct {
		limit                uint64
		limitErr, machineErr error
		want                 uint64
	}{
		{limit: noLimit, want: 1000},
		{limit: 400, want: 400},
		{limit: noLimit, limitErr: unreadable, want: 400},
		{limit: 300, limitErr: unreadable, want: 300},
		{limit: 5000, want: 1000},
		{limit: 600, machineErr: unreadable, want: 600},
		{limit: noLimit, want: 1000},
	} {
		limit, limitErr, machineErr = step.limit, step.limitErr, step.machineErr
		if got, err := a.bytes(); err != nil || got != step.want {
			t.Errorf("step %d: %d, %v; want %d", i, got, err, step.want)
		}
	}
	limit, machineErr = noLimit, unreadable
	if got, err := a.bytes(); err == nil {
		t.Errorf("nothing is known, but the result is %s", fmt.Sprint(got))
	}
}
