package pace

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A write gives background work a claim to changeClaim of time for each changed key, and to byteClaim for each
	// byte. So 2000 small writes in a second claim half of this second, and so do 20 MB.
	changeClaim, byteClaim = 250 * time.Microsecond, 25 * time.Nanosecond
	// The claims give jobs at most mostClaimed of the time, so that requests which have queued up during a chunk are
	// served before the next one. Only a debt leads to more.
	mostClaimed = 0.7

	// The allowed debt is a tenth of the data in the database, but at least smallDebt. Near the quota, it is only a
	// quarter of the remaining room, but at least leastDebt.
	partOfData, partOfRoom = 10, 4
	smallDebt, leastDebt   = 16 << 20, 16 << 10

	// mostPressure limits how much writes are slowed down: to about 60 changes or 600 KB in a second.
	mostPressure = 9
	// mostDelay is the longest delay of one log entry. After each delayStep, Delay checks whether it is still needed.
	mostDelay, delayStep = time.Second, 10 * time.Millisecond
)

// ledger compares the writes of clients with the progress of background work.
type ledger struct {
	written atomic.Int64 // size of all writes so far, in bytes
	claimed rate         // time that these writes have claimed, in nanoseconds
	delayed atomic.Int64 // time for which they were delayed, in nanoseconds
	// undelayed is the part of claimed for which Delay has not been called yet.
	undelayed atomic.Int64
	space     atomic.Pointer[func() (data, room int64)]

	mu struct {
		sync.Mutex
		debts *Debt // the head of a list; with a slice, a Governor would not be comparable
	}
}

// SetSpace sets the function that returns the size of the data in the database, and the room that is left below the
// quota, both in bytes. They determine how much debt is allowed. The function must not block.
func (g *Governor) SetSpace(space func() (data, room int64)) {
	if g != nil {
		g.ledger.space.Store(&space)
	}
}

// Wrote records the changes of a log entry. Their size is added to all debts.
func (g *Governor) Wrote(changes int, bytes int64) {
	if g == nil {
		return
	}
	claim := int64(changes)*int64(changeClaim) + bytes*int64(byteClaim)
	g.ledger.written.Add(bytes)
	g.ledger.claimed.sum.Add(claim)
	g.ledger.undelayed.Add(claim)
}

// Written returns the size of all writes so far, in bytes.
func (g *Governor) Written() int64 {
	if g == nil {
		return 0
	}
	return g.ledger.written.Load()
}

// Delay slows down writes while a debt is larger than allowed. The writer calls it before each log entry. The delay is
// proportional to the writes since the last delay, and grows with the square of the excess. At twice the allowed debt,
// a write is delayed for the time that it has claimed.
func (g *Governor) Delay() {
	if g == nil {
		return
	}
	l := &g.ledger
	for waited := time.Duration(0); ; {
		excess := max(0, l.pressure()-1)
		left := time.Duration(min(excess*excess*float64(l.undelayed.Load()), float64(mostDelay))) - waited
		if left < leastRest {
			if waited > 0 || excess == 0 { // otherwise, the delay is too short for a sleep, and is added to the next
				l.undelayed.Store(0)
			}
			return
		}
		start := time.Now()
		time.Sleep(min(left, delayStep))
		slept := time.Since(start)
		waited += slept
		l.delayed.Add(int64(slept))
	}
}

// Debt measures how far a task has fallen behind the writes of clients, in bytes. Every write adds its size, and the
// task pays with its progress. Only tasks that this member can finish by itself have a Debt. Otherwise, the slow
// receiver of a snapshot could slow down all writes.
//
// A nil Debt is valid, and does nothing.
type Debt struct {
	ledger *ledger
	most   int64

	// These fields are guarded by ledger.mu.
	paid    int64 // the debt is ledger.written minus this
	round   int64 // value of ledger.written at the last call of Round
	excused bool
	next    *Debt
}

// NewDebt returns a debt of zero. If most is not 0, it limits the debt that is allowed. The caller must call Close when
// the task has no work left.
func (g *Governor) NewDebt(most int64) *Debt {
	if g == nil {
		return nil
	}
	l := &g.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	written := l.written.Load()
	l.mu.debts = &Debt{ledger: l, most: most, paid: written, round: written, next: l.mu.debts}
	return l.mu.debts
}

// change calls fn with the lock held, and passes the size of all writes so far.
func (d *Debt) change(fn func(written int64)) {
	if d != nil {
		d.ledger.mu.Lock()
		defer d.ledger.mu.Unlock()
		fn(d.ledger.written.Load())
	}
}

// Pay reduces the debt, but not below zero.
func (d *Debt) Pay(bytes int64) {
	d.change(func(written int64) { d.paid = min(d.paid+bytes, written) })
}

// Round reports that the task has done all the work that was due at the previous call, or at its start. Only later
// writes remain in the debt. Without this, writes that cause no work would stay in it forever.
func (d *Debt) Round() {
	d.change(func(written int64) { d.paid, d.round = max(d.paid, d.round), written })
}

// Excuse calls wait, which waits for something that more time for background work cannot speed up, such as a client.
// Meanwhile, the debt has no effect as long as there is room below the quota, although Stats shows it. Afterwards, the
// writes of this time are forgiven.
func (d *Debt) Excuse(wait func() error) error {
	var before int64
	d.change(func(written int64) { d.excused, before = true, written })
	defer d.change(func(written int64) { d.excused, d.paid = false, d.paid+written-before })
	return wait()
}

// Close ends the debt.
func (d *Debt) Close() {
	d.change(func(int64) {
		for link := &d.ledger.mu.debts; *link != nil; link = &(*link).next {
			if *link == d {
				*link = d.next
				return
			}
		}
	})
}

// allowed returns the debt at which background work gets all the time, and whether no room is left below the quota.
func (l *ledger) allowed() (bytes int64, full bool) {
	data, room := int64(0), int64(math.MaxInt64)
	if space := l.space.Load(); space != nil {
		data, room = (*space)()
	}
	return min(max(data/partOfData, smallDebt), max(room/partOfRoom, leastDebt)), room <= 0
}

// pressure returns the largest debt as a multiple of the allowed one. It applies to all jobs, because the task with
// this debt may be waiting for another one. For example, a compaction must not overtake a hash.
func (l *ledger) pressure() (pressure float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for d := l.mu.debts; d != nil; d = d.next {
		allowed, full := l.allowed()
		if d.excused && !full {
			continue
		}
		if d.most > 0 {
			allowed = min(allowed, d.most)
		}
		pressure = max(pressure, float64(l.written.Load()-d.paid)/float64(allowed))
		if full { // the debt may not grow, because writes are waiting for room
			pressure = max(pressure, 1)
		}
	}
	return min(pressure, mostPressure)
}

// largest returns the largest debt.
func (l *ledger) largest() (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for d := l.mu.debts; d != nil; d = d.next {
		bytes = max(bytes, l.written.Load()-d.paid)
	}
	return bytes
}

// need returns the share of the time that background work needs to keep up with the writes, from 0 to 1.
func (g *Governor) need() float64 {
	if g == nil {
		return 0
	}
	claimed := min(g.ledger.claimed.perSecond()/float64(time.Second), mostClaimed)
	return min(max(claimed, g.ledger.pressure()), 1)
}
