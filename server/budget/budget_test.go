package budget

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// newBudget returns a budget with more processors than the tests need.
func newBudget(total int64) *Budget {
	b := New(total)
	b.processors = 100
	return b
}

// visits records the order in which requests are granted.
type visits struct {
	mu    sync.Mutex
	names []string
}

func (v *visits) take() string {
	synctest.Wait()
	v.mu.Lock()
	defer v.mu.Unlock()
	names := fmt.Sprint(v.names)
	v.names = nil
	return names
}

// request calls Reserve in the background and sends the reservation to the returned channel.
func (v *visits) request(t *testing.T, b *Budget, client Client, name string, bytes int64) <-chan *Reservation {
	got := make(chan *Reservation, 1)
	go func() {
		r, err := b.Reserve(t.Context(), client, bytes)
		if err != nil {
			return // the test has ended
		}
		v.mu.Lock()
		v.names = append(v.names, name)
		v.mu.Unlock()
		got <- r
	}()
	synctest.Wait() // so that requests arrive in the order of the calls
	return got
}

// Memory is released while a client receives its response, and the next request starts as soon as it fits.
func TestMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		a := <-v.request(t, b, Client{Connection: 1}, "a", 700)
		second := v.request(t, b, Client{Connection: 2}, "b", 600)
		v.request(t, b, Client{Connection: 3}, "c", 100)
		if got := v.take(); got != "[a]" {
			t.Errorf("granted %s; c fits, but must not overtake b", got)
		}
		a.Send(650)
		a.Give(200)
		if got := v.take(); got != "[]" {
			t.Errorf("granted %s with 450 of 1000 bytes in use", got)
		}
		a.Give(100)
		if got := v.take(); got != "[b]" {
			t.Errorf("granted %s with 350 of 1000 bytes in use", got)
		}
		(<-second).Release()
		if got := v.take(); got != "[c]" {
			t.Errorf("granted %s after b was released, want [c]", got)
		}
		a.Release()
		if s := b.Stats(); s.Answers != 100 || s.Waiting != 0 || s.Waited != 2 {
			t.Errorf("got %+v, want 100 bytes of responses, no waiting requests, and 2 that have waited", s)
		}
	})
}

// Small responses do not wait for large ones, as long as they use little memory.
func TestSmallResponses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		small := b.TryReserve(Client{Connection: 1}, 60)
		large := v.request(t, b, Client{Connection: 2}, "a", 800)
		waiting := v.request(t, b, Client{Connection: 3}, "b", 700)
		if got := v.take(); got != "[a]" {
			t.Errorf("granted %s, want [a]", got)
		}
		second := b.TryReserve(Client{Connection: 4}, 40)
		if small == nil || second == nil || b.TryReserve(Client{Connection: 5}, 1) != nil {
			t.Error("small responses may use a tenth of the budget while a large one waits")
		}
		(<-large).Release()
		(<-waiting).Release()
		if b.TryReserve(Client{Connection: 5}, 900) == nil || b.TryReserve(Client{Connection: 5}, 1) != nil {
			t.Error("small responses may use the whole budget if no request waits")
		}
		small.Release()
		second.Release()
		if got := b.Stats().Answers; got != 900 {
			t.Errorf("%d bytes in use, want 900", got)
		}
	})
}

// Watchers may use half of the budget. Responses wait until they fit into the rest.
func TestWatchers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		if !b.Keep(500) || b.Keep(1) {
			t.Error("watchers may use half of the budget")
		}
		v.request(t, b, Client{Connection: 1}, "a", 400)
		v.request(t, b, Client{Connection: 2}, "b", 200)
		if got := v.take(); got != "[a]" {
			t.Errorf("granted %s with 900 of 1000 bytes in use", got)
		}
		b.Forget(100)
		if got := v.take(); got != "[b]" {
			t.Errorf("granted %s after a watcher has ended, want [b]", got)
		}
	})
}

// Thousands of small responses may wait for the same client. It is not slow while it receives some of them.
func TestManySmallResponses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(100<<20), &visits{}
		var written atomic.Int64
		var dropped atomic.Bool
		client := Client{Connection: 1, Disconnect: func() { dropped.Store(true) }, Written: written.Load}
		var unsent []*Reservation
		for range 1500 {
			r := b.TryReserve(client, 64<<10)
			r.Send(64 << 10)
			unsent = append(unsent, r)
		}
		v.request(t, b, Client{Connection: 2}, "large", 80<<20)
		for _, r := range unsent[:600] {
			time.Sleep(20 * time.Millisecond)
			written.Add(64 << 10)
			r.Release()
		}
		if dropped.Load() {
			t.Fatal("disconnected although it received 3 MiB per second")
		}
		time.Sleep(15 * time.Second)
		if !dropped.Load() {
			t.Error("the client has stalled and other requests wait, but it was not disconnected")
		}
	})
}

// A response that is sent in pieces needs no more memory than it has reserved at the start.
func TestSplit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		whole := <-v.request(t, b, Client{Connection: 1}, "whole", 700)
		piece := whole.Split(400)
		if got := b.Stats().Answers; got != 700 {
			t.Errorf("%d bytes in use after Split, want 700", got)
		}
		piece.Send(300)
		last := whole.Split(400)
		whole.Release()
		if got := b.Stats().Answers; got != 600 {
			t.Errorf("%d bytes in use by two pieces, want 600", got)
		}
		piece.Give(300)
		last.Release()
		if got := b.Stats().Answers; got != 0 {
			t.Errorf("%d bytes in use after all pieces were sent", got)
		}
	})
}

func TestTurns(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		b.processors = 1
		next := make(chan (<-chan *Reservation), 100)
		ask := func(user string, connection int, name string) {
			next <- v.request(t, b, Client{User: user, Connection: connection}, name, 10)
		}
		first := <-v.request(t, b, Client{}, "first", 10)
		for i := range 3 {
			ask("ann", 1, fmt.Sprint("a1-", i))
		}
		ask("ann", 2, "a2")
		ask("bob", 3, "b3")
		ask("bob", 3, "b3")
		v.take()
		var order []string
		for r := first; r != nil; {
			r.Release()
			order = append(order, v.take())
			r = nil
			for range len(next) {
				got := <-next
				select {
				case r = <-got:
				default:
					next <- got
				}
			}
		}
		if got, want := fmt.Sprint(order), "[[a1-0] [b3] [a2] [b3] [a1-1] [a1-2] []]"; got != want {
			t.Errorf("served %s, want %s", got, want)
		}
	})
}

// A request whose context ends stops waiting, and the requests after it can proceed.
func TestGiveUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		<-v.request(t, b, Client{Connection: 1}, "a", 700)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		failed := make(chan error)
		go func() {
			_, err := b.Reserve(ctx, Client{Connection: 2}, 600)
			failed <- err
		}()
		synctest.Wait()
		v.request(t, b, Client{Connection: 3}, "c", 100)
		v.take()
		if err := <-failed; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error of the request that timed out: %v", err)
		}
		if got := v.take(); got != "[c]" {
			t.Errorf("granted %s after the request before it timed out, want [c]", got)
		}
	})
}

// If the budget becomes smaller than a waiting request, the request does not block the others.
func TestShrink(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		a := <-v.request(t, b, Client{Connection: 1}, "a", 700)
		v.request(t, b, Client{Connection: 2}, "b", 600)
		b.Resize(500)
		v.take()
		a.Release()
		if got := v.take(); got != "[b]" {
			t.Errorf("granted %s, want [b]", got)
		}
	})
}

func TestTooLarge(t *testing.T) {
	b := New(1000)
	_, err := b.Reserve(t.Context(), Client{}, 801)
	if tooLarge := new(TooLargeError); !errors.As(err, &tooLarge) || tooLarge.Limit != 800 {
		t.Errorf("got %v, want a TooLargeError with a limit of 800", err)
	}
	// Queues must leave room for the largest response.
	if b.Take(201) || !b.Take(200) || b.Take(1) {
		t.Error("queues can use more or less than a fifth of the budget")
	}
	r, err := b.Reserve(t.Context(), Client{}, 800)
	if err != nil {
		t.Fatal(err)
	}
	b.Give(200)
	if b.TakeSpare(101) || !b.TakeSpare(100) || b.TakeSpare(1) {
		t.Error("short uses can take more or less than half of the memory for queues")
	}
	b.Give(100)
	if !b.Take(200) {
		t.Error("Take found no room after Give")
	}
	r.Release()
	b.Give(200)
	if s := b.Stats(); s.Answers != 0 || s.Queues != 0 || s.Refused != 1 {
		t.Errorf("got %+v, want an empty budget and one refused request", s)
	}
}

// A client that does not receive its response is disconnected, but only when other requests need the memory.
func TestSlowClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(100<<20), &visits{}
		a, dropped := v.slowClient(t, b)
		time.Sleep(time.Hour)
		a.Give(1 << 20)
		v.request(t, b, Client{Connection: 2}, "small", 1<<20)
		time.Sleep(10 * time.Second)
		if dropped.Load() {
			t.Fatal("disconnected while no request had to wait")
		}
		v.request(t, b, Client{Connection: 3}, "large", 50<<20)
		time.Sleep(2 * time.Second)
		if got := v.take(); !dropped.Load() || got != "[small large]" {
			t.Errorf("disconnected: %v, granted %s", dropped.Load(), got)
		}
	})
}

// A client that receives its response steadily gets more time than a client that has stalled.
func TestSteadyClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(100<<20), &visits{}
		a, dropped := v.slowClient(t, b)
		v.request(t, b, Client{Connection: 3}, "large", 90<<20>>1)
		for range 10 {
			time.Sleep(3 * time.Second)
			a.Give(1 << 20)
		}
		if dropped.Load() {
			t.Fatal("disconnected though it received a part every three seconds")
		}
		time.Sleep(7 * time.Second)
		if !dropped.Load() {
			t.Error("the client has stalled and other requests wait, but it was not disconnected")
		}
	})
}

// A gateway keeps copies of the whole response until its client has received it. Its client must receive
// parts of it in the meantime.
func TestGateway(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(100<<20), &visits{}
		request, disconnect := context.WithCancel(t.Context())
		progress := new(atomic.Value)
		progress.Store(time.Time{})
		client := Client{
			Connection: 1, Lifetime: request, Disconnect: disconnect,
			Copies: 3, Progress: func() time.Time { return progress.Load().(time.Time) },
		}
		r := <-v.request(t, b, client, "json", 80<<20)
		r.Send(20 << 20)
		r.Give(20 << 20)
		if got := b.Stats().Answers; got != 60<<20 {
			t.Errorf("%d bytes in use, want those of three copies", got)
		}
		v.request(t, b, Client{Connection: 2}, "other", 50<<20)
		time.Sleep(7 * time.Second) // the gateway converts the response
		progress.Store(time.Now())
		time.Sleep(4 * time.Second)
		if got := v.take(); got != "[json]" {
			t.Errorf("granted %s while the client receives its response", got)
		}
		time.Sleep(3 * time.Second)
		if got := v.take(); request.Err() == nil || got != "[other]" {
			t.Errorf("the client has stalled: disconnected %v, granted %s", request.Err() != nil, got)
		}
	})
}

// slowClient reserves 80 MiB for a response that the client does not receive.
func (v *visits) slowClient(t *testing.T, b *Budget) (r *Reservation, dropped *atomic.Bool) {
	dropped = new(atomic.Bool)
	connected, disconnect := context.WithCancel(t.Context())
	client := Client{Connection: 1, Lifetime: connected, Disconnect: func() { dropped.Store(true); disconnect() }}
	r = <-v.request(t, b, client, "slow", 80<<20)
	r.Send(80 << 20)
	v.take()
	return r, dropped
}

// A request for more memory than there is must not make others fail at the same moment. Otherwise, transactions on many keys would make
// the hub of the watchers believe that memory is scarce.
func TestRefusedTakeDisturbsNoOther(t *testing.T) {
	b := New(1000)
	var stop atomic.Bool
	var others sync.WaitGroup
	for range 4 {
		others.Go(func() {
			for !stop.Load() {
				if b.TakeSpare(1000) {
					t.Error("there was room for the whole budget")
				}
			}
		})
	}
	rounds := 5_000_000
	if virtual.RaceDetector {
		rounds /= 20
	}
	for range rounds {
		if !b.Take(1) {
			t.Error("there was no room for 1 byte")
			break
		}
		b.Give(1)
	}
	stop.Store(true)
	others.Wait()
}

// TestProcessorLimitChanges changes the number of Go's processors, as Go does when the limit of the cgroup changes.
func TestProcessorLimitChanges(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	b, granted := New(1000), make(chan *Reservation, 10)
	request := func() {
		r, err := b.Reserve(t.Context(), Client{}, 1)
		if err != nil {
			t.Error(err)
		}
		granted <- r
	}
	request()
	request()
	go request()
	for b.Stats().Waiting == 0 { // the third request gets no processor
		time.Sleep(time.Millisecond)
	}
	runtime.GOMAXPROCS(6)
	b.Resize(1000)
	if n := b.Stats().Waiting; n != 0 {
		t.Fatalf("%d requests wait, although there are more processors", n)
	}
	runtime.GOMAXPROCS(2)
	b.Resize(1000)
	go request()
	for b.Stats().Waiting == 0 {
		time.Sleep(time.Millisecond)
	}
	for range 2 {
		(<-granted).Release()
	}
	if n := b.Stats().Waiting; n != 1 {
		t.Errorf("%d requests wait while another one uses the only processor, want 1", n)
	}
	(<-granted).Release()
	(<-granted).Release()
}

// A member that has memory to spare serves small responses without the lock that all requests share.
func TestSmallResponsesNeedNoLock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := newBudget(100 << 20)
		connection, disconnect := context.WithCancel(t.Context())
		b.mu.Lock()
		r := b.TryReserve(Client{Lifetime: connection}, 60<<10)
		piece := r.Split(40 << 10)
		r.Release()
		piece.Send(30 << 10)
		piece.Give(10 << 10)
		b.mu.Unlock()
		if got := b.Stats().Answers; got != 20<<10 {
			t.Errorf("%d bytes in use, want 20 KiB", got)
		}
		disconnect()
		synctest.Wait()
		if got := b.Stats().Answers; got != 0 {
			t.Errorf("%d bytes in use after the connection has closed", got)
		}
	})
}

// The client of an unlisted response cannot be disconnected, so no request may depend on its memory for long.
func TestUnlistedResponsesBlockNobody(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		small := b.TryReserve(Client{Connection: 1}, 20)
		first := <-v.request(t, b, Client{Connection: 2}, "a", 500)
		second := v.request(t, b, Client{Connection: 3}, "b", 490)
		if got := v.take(); got != "[a]" {
			t.Errorf("granted %s, although small responses count for the budget", got)
		}
		small.Release()
		if got := v.take(); got != "[b]" {
			t.Errorf("granted %s after the small response was released, want [b]", got)
		}
		first.Release()
		(<-second).Release()

		b.TryReserve(Client{Connection: 1}, 20) // its client stalls
		b.Keep(300)
		v.request(t, b, Client{Connection: 2}, "c", 700)
		if got := v.take(); got != "[c]" {
			t.Errorf("granted %s beside a stalled client, want [c]", got)
		}
	})
}

func BenchmarkSmallResponse(b *testing.B) {
	budget := New(400 << 20)
	b.RunParallel(func(pb *testing.PB) {
		connection, disconnect := context.WithCancel(b.Context())
		defer disconnect()
		for pb.Next() {
			r := budget.TryReserve(Client{Lifetime: connection}, 12<<10)
			r.Send(12 << 10)
			r.Give(4 << 10)
			r.Give(8 << 10)
		}
	})
}

// After a large read, its processor rests only if another large read waits, or if there is no other processor.
func TestRestAfterRead(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		processors int
		waits      bool
		served     int64 // during the read, which may count itself
		rest       time.Duration
	}{
		{processors: 2},
		{processors: 2, waits: true, rest: 10 * time.Millisecond},
		{processors: 2, served: 1},
		{processors: 2, served: 2, rest: 10 * time.Millisecond},
		{processors: 1, rest: 10 * time.Millisecond},
	} {
		if virtual.RaceDetector && c.processors > 1 {
			continue // virtual time then uses only one; make test-processors runs these cases
		}
		runtime.GOMAXPROCS(c.processors)
		virtual.Test(t, func(t *testing.T) {
			b, v := New(1000), &visits{}
			first := <-v.request(t, b, Client{}, "a", 1)
			var next <-chan *Reservation
			if c.waits {
				next = v.request(t, b, Client{}, "b", 1)
			}
			time.Sleep(10 * time.Millisecond)
			b.Served = func() int64 { return c.served }
			first.Send(1)
			sent := time.Now()
			if !c.waits {
				next = v.request(t, b, Client{}, "b", 1)
			}
			<-next
			if got := time.Since(sent); got != c.rest {
				t.Errorf("%+v: the next read began after %v", c, got)
			}
		})
	}
}

// A reservation doubles only while half of the budget stays free, and no request waits.
func TestTryDouble(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b, v := newBudget(1000), &visits{}
		check := func(r *Reservation, want bool, inUse int64) {
			t.Helper()
			if got := r.TryDouble(); got != want || b.Stats().Answers != inUse {
				t.Fatalf("doubled: %v, with %d bytes in use; want %v and %d", got, b.Stats().Answers, want, inUse)
			}
		}
		small := b.TryReserve(Client{}, 10)
		check(small, false, 10)
		small.Release()
		r := <-v.request(t, b, Client{}, "a", 250)
		check(r, true, 500)
		check(r, false, 500)
		r.Release()
		r = <-v.request(t, b, Client{}, "b", 210)
		v.request(t, b, Client{}, "c", 800)
		check(r, false, 210)
	})
}
