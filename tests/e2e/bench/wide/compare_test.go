package wide

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The ranks are those of the sign test, as in tables of the binomial distribution.
func TestInterval(t *testing.T) {
	for n, want := range map[int][2]float64{5: {0, math.Inf(1)}, 6: {1, 6}, 9: {2, 8}, 20: {6, 15}, 100: {40, 61}} {
		ranks := make([]float64, n)
		for i := range ranks {
			ranks[i] = float64(i + 1)
		}
		if low, high := interval(ranks); [2]float64{low, high} != want {
			t.Errorf("%d values: from rank %v to %v, want %v", n, low, high, want)
		}
	}
}

// The machine gets slower and slower, and stalls once. The share must show neither.
func TestCompareCancelsTheLoadOfTheMachine(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var order []int
		var trials [2]int
		began := time.Now()
		pairs, err := compare(func(program, n int) (cost, error) {
			took := time.Duration(2-program) * time.Millisecond * (1 + time.Since(began)/(300*time.Millisecond))
			if order = append(order, program); len(order) == 11 {
				took *= 20
			}
			trials[program] += n
			time.Sleep(time.Duration(n) * took)
			return cost{took: took}, nil
		}, 2*time.Second, false)
		r := newResult("get", pairs, nil, err)
		if r.Share != 0.5 || r.Low > 0.5 || r.High > 0.7 || r.Slower() {
			t.Errorf("got %v, want a share of 0.5", r)
		}
		if want := []int{0, 1, 1, 0, 0, 1}; trials[0] != trials[1] || !slices.Equal(order[2:8], want) {
			t.Errorf("%v trials in the order %v, want equal numbers and %v after the first pair", trials, order, want)
		}
	})
}

func TestSlowerOnlyBeyondTheNoise(t *testing.T) {
	result := func(times ...time.Duration) Result {
		var pairs []pair
		for _, took := range times {
			pairs = append(pairs, pair{{took: 100}, {took: took}})
		}
		return newResult("get", pairs, nil, nil)
	}
	if r := result(90, 120, 120, 120, 120, 120); r.Slower() {
		t.Errorf("%v counts as slower", r)
	}
	if r := result(101, 102, 102, 103, 103, 150); !r.Slower() {
		t.Errorf("%v does not count as slower", r)
	}
}

func TestClientCountsWithItsLowestEstimate(t *testing.T) {
	for want, p := range map[time.Duration]pair{
		30: {{took: 100, client: 30}, {took: 90, cpu: 10, client: 70}}, // our own client is wasteful
		40: {{took: 100, client: 60}, {took: 90, cpu: 10, client: 40}},
		20: {{took: 100, client: 60}, {took: 90, cpu: 70, client: 60}}, // the client works beside the server
		0:  {{took: 100, client: 60}, {took: 90, cpu: 150, client: 60}},
	} {
		if got := newResult("get", []pair{p}, nil, nil).Floor.Client; got != want {
			t.Errorf("%+v: the client counts with %v, want %v", p, got, want)
		}
	}
}

func TestLimit(t *testing.T) {
	for _, c := range []struct {
		Result
		want Limit
	}{
		{Result{Share: 0.7, Floor: Floor{Client: 20, Fsync: 30}}, NoLimit},
		{Result{Share: 0.7, Floor: Floor{Client: 21, Fsync: 30}}, FsyncLimit},
		{Result{Share: 0.5, Floor: Floor{Client: 21, Fsync: 30}}, NoLimit},
		{Result{Share: 0.7, Floor: Floor{Client: 31, Fsync: 30}}, ClientLimit},
		{Result{Share: 0.7, Floor: Floor{Client: 60}, Command: true}, CommandLimit},
		{Result{Share: 1, Floor: Floor{Client: 10, Fsync: 1, Bcrypt: 80}, Command: true}, BcryptLimit},
	} {
		c.Took[0] = 100
		if got := c.Limit(); got != c.want {
			t.Errorf("%v with %+v: the limit is %q, want %q", c.Share, c.Floor, got, c.want)
		}
	}
}

// A slow machine has spent seven of the ten minutes on the large store, and needs 0.2 s to tidy after each other job.
func TestLateJobsShareTheRemainingTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := Config{Each: 400 * time.Millisecond}
		if got := c.timeForJob(ctx, 500); got != c.Each {
			t.Errorf("the first job gets %v, want %v", got, c.Each)
		}
		time.Sleep(7 * time.Minute)
		for left := 400; left > 0; left-- {
			time.Sleep(c.timeForJob(ctx, left) + 200*time.Millisecond)
		}
		if deadline, _ := ctx.Deadline(); time.Since(deadline) > time.Second {
			t.Errorf("the last job ends %v after the deadline", time.Since(deadline))
		}
	})
}

func TestFailuresHaveNoTime(t *testing.T) {
	s := &side{Cluster: &Cluster{CPU: func() (time.Duration, error) { return 0, nil }}}
	timed := func(then func()) func(*trial) {
		return func(t *trial) {
			t.clock.start()
			t.clock.lap()
			then()
		}
	}
	for message, run := range map[string]func(*trial){
		"no leader":         timed(func() { must(0, errors.New("no leader")) }),
		"got 9, want 10":    timed(func() { want(9, 10) }),
		`to contain "OK"`:   timed(func() { wantText("Error", "OK") }),
		"got 0 results":     timed(func() { only([]int{}) }),
		"has timed nothing": func(*trial) {},
	} {
		c := Config{Once: true}
		r := c.measure(t.Context(), job{operation: operation{run: run}}, [2]*side{s, s}, 0)
		if r.Err == nil || !strings.Contains(r.Err.Error(), message) || r.Share != 0 {
			t.Errorf("got %v, want the error %q", r, message)
		}
	}
}
