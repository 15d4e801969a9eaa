package pace

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Kind is a kind of latency. Latencies are compared only with others of the same kind.
type Kind int

const (
	Read Kind = iota
	Write
	syncs // of the log
	kinds
)

const (
	// window is the minimum time between two evaluations of the latencies.
	window = 50 * time.Millisecond
	// idleAfter is the time without requests after which work continues without rest.
	idleAfter = 250 * time.Millisecond
	// settleTime is the time after a piece during which arriving requests still count as disturbed.
	settleTime = 5 * time.Millisecond

	// firstShare is the initial share of the time that background work gets while there are
	// requests. The share then stays between leastShare and mostShare.
	firstShare, leastShare, mostShare = 0.15, 0.05, 0.4
	// firstPiece is the initial duration of a piece while there are requests. The duration then
	// stays between leastPiece and mostPiece. Pieces that always take 1 ms make the work take
	// longer, and do not make requests faster.
	firstPiece, leastPiece, mostPiece = 1500 * time.Microsecond, 500 * time.Microsecond, 5 * time.Millisecond
	// idlePiece is the duration of a piece while there are no requests.
	idlePiece = 40 * time.Millisecond
	// urgentPiece is the duration of a piece for a job that needs all the time. Each piece also waits for the disk
	// or for a commit, so a job with short pieces is slow even if it never rests.
	urgentPiece = 25 * time.Millisecond
	// A job is urgent if it needs at least urgentShare of the time.
	urgentShare = 0.5
	// After each comparison, the share of the time and the duration of a piece are multiplied by shrink if
	// background work has made requests slower, and by grow if it has not.
	shrink, grow = 0.65, 1.15
	// fewShare is the share of the time that background work gets while there are hardly any requests.
	// The more requests there are, the smaller the share. It reaches its usual value at manyPerSecond
	// requests per second.
	//
	// This large share does little harm. Even if background work runs for only a tenth of the time, the
	// slowest 1% of requests have to wait for it. A larger share slows down further requests only if they
	// compete with background work for a processor.
	fewShare, manyPerSecond = 0.8, 200

	// leastRest is the shortest rest between two pieces. If a rest would be shorter, it is added to the
	// next one. mostRest is the longest rest.
	leastRest, mostRest = time.Millisecond, time.Second

	// memory is the maximum weight of the baseline, in samples. When new samples would exceed it, the
	// weight of all samples is reduced, so that old ones have less and less influence.
	memory = 2000
	// enoughSamples is the number of samples that the baseline and the disturbed requests must each have
	// before they are compared.
	enoughSamples = 20
	// maxWindows is the number of evaluations after which the governor no longer waits for more samples
	// of disturbed requests. It then compares the existing samples with the baseline.
	maxWindows = 10
	// extremeLatency is the shortest latency that counts as extreme. Extreme latencies are rare, so the
	// governor counts them over the last recentSamples disturbed requests. Other programs that use the
	// disk can cause extreme latencies, too. The governor therefore checks whether they are more
	// frequent in disturbed requests than in the baseline.
	extremeLatency = 8 * time.Millisecond
	recentSamples  = 400
	// noThreads is the time for which pieces run on normal threads after a piece was starved, which
	// means that it had to wait too long for a processor.
	noThreads = time.Minute
	// A sync of the log is slow if it takes more than slowFactor times the median of undisturbed syncs, plus
	// slowMargin. The margin is for fast disks, where such small differences do not matter to requests.
	slowFactor, slowMargin = 3, time.Millisecond
)

// Governor controls the speed of background work. A nil Governor does not limit it.
type Governor struct {
	inFlight atomic.Int64
	// idleFrom is the time from which the member counts as idle unless a request is in progress, in nanoseconds since
	// the governor was created.
	idleFrom atomic.Int64
	// working is the number of jobs that are running a piece, or whose last piece ended less than 5 ms
	// (settleTime) ago.
	working atomic.Int64
	// marks is a ring buffer with the latest times at which background work began or ended, that
	// is, at which working rose from 0 or dropped back to 0. A beginning is stored as 2*t+1 and an
	// end as 2*t, where t is the time in nanoseconds since the governor was created.
	marks   [marks]atomic.Int64
	last    atomic.Uint64 // number of entries written to marks so far, including overwritten ones
	started time.Time
	threads bool // background work may run on threads of low priority
	// disturbedCounts and undisturbedCounts count the latencies of requests and syncs.
	disturbedCounts, undisturbedCounts [kinds]counters
	// usualSync is the duration, in nanoseconds, above which a sync of the log is slow. slowness is the total time,
	// in nanoseconds, by which slow syncs have exceeded it.
	usualSync, slowness atomic.Int64
	ledger              ledger
	// divisor and pieceTime are set by Stretch.
	divisor   int
	pieceTime time.Duration

	mu struct {
		sync.Mutex
		jobs            int              // jobs in progress, except those that wait in MayWait
		share           float64          // current share of the time for background work
		piece           time.Duration    // current duration of a piece
		undisturbed     [kinds]reader    // returns the new latencies in undisturbedCounts
		disturbed       [kinds]reader    // returns the new latencies in disturbedCounts
		baseline        [kinds]histogram // latencies of undisturbed requests
		unjudged        [kinds]histogram // latencies of disturbed requests that have not been compared with the baseline yet
		recentDisturbed [kinds]histogram // latencies of the latest disturbed requests, up to recentSamples
		windows         [kinds]int       // number of evaluations since the last verdict
		lastEvaluation  time.Time
		// load is the load caused by requests, from 0 to 1, averaged over about a second. It is 1 while
		// a request is in progress, and if there are at least 200 requests per second (manyPerSecond).
		load    float64
		starved time.Time // when a piece last had to wait too long for a processor
	}
}

// New returns a governor without any samples. If threads is true, background work may run on
// threads of low priority. Only a process that does nothing but serve a member should allow this.
func New(threads bool) *Governor {
	g := &Governor{started: time.Now(), threads: threads}
	g.usualSync.Store(math.MaxInt64)
	g.mu.share, g.mu.piece, g.mu.lastEvaluation = firstShare, firstPiece, g.started
	for k := range kinds {
		g.mu.undisturbed[k].from = &g.undisturbedCounts[k]
		g.mu.disturbed[k].from = &g.disturbedCounts[k]
	}
	return g
}

// Begin must be called when a client's request arrives, and End when it has been answered.
func (g *Governor) Begin() {
	if g != nil {
		g.inFlight.Add(1)
	}
}

// End records the kind and the latency of a completed request.
func (g *Governor) End(k Kind, took time.Duration) {
	if g != nil {
		if g.inFlight.Add(-1) == 0 {
			g.noteActivity()
		}
		g.observe(k, took)
	}
}

// Synced records the duration of a sync of the log. If it took longer than usual, all jobs rest longer; see Job.pause.
func (g *Governor) Synced(took time.Duration) {
	if g == nil {
		return
	}
	g.noteActivity() // on a follower, syncs are the only sign of requests
	g.observe(syncs, took)
	if excess := int64(took) - g.usualSync.Load(); excess > 0 {
		g.slowness.Add(excess)
	}
}

func (g *Governor) noteActivity() { g.idleFrom.Store(int64(time.Since(g.started) + idleAfter)) }

func (g *Governor) observe(k Kind, took time.Duration) {
	counts := &g.undisturbedCounts
	// A long request counts as disturbed only if background work was in progress when it arrived. Work
	// that started later proves nothing, because almost every long request overlaps with some work.
	if took > settleTime {
		switch g.workingAt(time.Since(g.started) - took) {
		case didWork:
			counts = &g.disturbedCounts
		case forgotten:
			return
		}
	} else if g.working.Load() > 0 {
		counts = &g.disturbedCounts
	}
	counts[k].add(took)
}

// marks is the length of the ring buffer Governor.marks. A piece adds at most four entries to it.
const marks = 256

type past int

const (
	didRest past = iota
	didWork
	forgotten
)

// workingAt returns didWork if background work was in progress at a time in the past, didRest if not,
// and forgotten if this is no longer known. It may miss a change that is being recorded at the same
// moment. One request is then wrongly counted as disturbed or as undisturbed.
func (g *Governor) workingAt(at time.Duration) past {
	last := g.last.Load()
	for i := range min(last, marks) {
		m := g.marks[(last-1-i)%marks].Load()
		if m>>1 <= int64(at) {
			if m&1 == 1 {
				return didWork
			}
			return didRest
		}
	}
	if last < marks {
		return didRest // before the first piece
	}
	return forgotten
}

// join counts a job that begins a piece, and leave stops counting it. The counted jobs share the time for
// background work.
func (g *Governor) join() {
	g.mu.Lock()
	g.mu.jobs++
	g.evaluateLocked()
	g.mu.Unlock()
	g.works()
}

func (g *Governor) leave() {
	g.rests()
	g.mu.Lock()
	g.mu.jobs--
	g.mu.Unlock()
}

// rests records that a job has ended, or has rested for 5 ms (settleTime). Until then, arriving requests
// count as disturbed.
func (g *Governor) rests() {
	if g.working.Add(-1) == 0 {
		g.mark(0)
	}
}

// works records that a job has started, or continues after a rest of more than 5 ms.
func (g *Governor) works() {
	if g.working.Add(1) == 1 {
		g.mark(1)
	}
}

func (g *Governor) mark(rises int64) {
	g.marks[(g.last.Add(1)-1)%marks].Store(int64(time.Since(g.started))<<1 | rises)
}

// threadsAllowed reports whether pieces may run on threads of low priority: the machine must have time to spare.
func (g *Governor) threadsAllowed() bool {
	if !g.threads || g.need() >= urgentShare {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.starved.IsZero() || time.Since(g.mu.starved) > noThreads
}

func (g *Governor) pieceStarved() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.starved = time.Now()
}

// Stats describes the jobs and their current allowance.
type Stats struct {
	Jobs  int
	Share float64       // share of the time, for all jobs together
	Piece time.Duration // intended duration of a piece
	// Debt is the largest debt of a task, in bytes. Writes are delayed at the latest when it exceeds AllowedDebt.
	Debt, AllowedDebt int64
	Delayed           time.Duration // total time for which writes were delayed
}

// Stats returns the current figures for metrics.
func (g *Governor) Stats() Stats {
	if g == nil {
		return Stats{Share: 1, Piece: idlePiece}
	}
	s := Stats{Debt: g.ledger.largest(), Delayed: time.Duration(g.ledger.delayed.Load())}
	s.AllowedDebt, _ = g.ledger.allowed()
	need := g.need()
	g.mu.Lock()
	defer g.mu.Unlock()
	share, piece := g.allowanceLocked(mostShare)
	s.Jobs, s.Share, s.Piece = g.mu.jobs, max(share, need), pieceFor(need, piece)
	return s
}

// Spare returns the fraction of the time that requests leave unused, from 0 to 1. The value is
// updated when a job starts or rests. It is larger if background work needs more time to keep up.
func (g *Governor) Spare() float64 {
	if g == nil {
		return 1
	}
	need := g.need()
	g.mu.Lock()
	defer g.mu.Unlock()
	return max(1-g.mu.load, need)
}

// allowance returns the current share and piece length of one job. limit is the largest share while there are
// many requests.
func (g *Governor) allowance(limit float64) (share float64, piece time.Duration) {
	if g == nil {
		return 1, idlePiece
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.evaluateLocked()
	share, piece = g.allowanceLocked(limit)
	if share < 1 {
		share /= float64(max(g.mu.jobs, 1))
	}
	return share, piece
}

func (g *Governor) allowanceLocked(most float64) (share float64, piece time.Duration) {
	if g.inFlight.Load() == 0 && int64(time.Since(g.started)) >= g.idleFrom.Load() {
		return 1, idlePiece
	}
	share = min(g.mu.share, most)
	// The share rises above its initial value only if background work has not slowed down requests. It
	// may then be larger while there are few requests.
	if g.mu.share > firstShare {
		share += (1 - g.mu.load) * (fewShare - share)
	}
	return share, g.mu.piece
}

// evaluateLocked evaluates the latencies recorded since the last evaluation. If background work has slowed
// down requests, it gets a smaller share of the time and shorter pieces. If it has not, it gets a larger
// share and longer pieces. If there are too few samples to decide, nothing changes.
func (g *Governor) evaluateLocked() {
	now := time.Now()
	if now.Sub(g.mu.lastEvaluation) < window {
		return
	}
	since := now.Sub(g.mu.lastEvaluation).Seconds()
	g.mu.lastEvaluation = now
	worse, judged, ended := false, false, 0.0
	for k := range kinds {
		quiet, busy := g.mu.undisturbed[k].read(), g.mu.disturbed[k].read()
		// Use the kind with the most samples as the number of requests. A sum over all kinds would count
		// each put twice, because a put also causes a sync.
		ended = max(ended, quiet.total+busy.total)
		remember(&g.mu.baseline[k], &quiet, memory)
		g.mu.unjudged[k].add(&busy)
		remember(&g.mu.recentDisturbed[k], &busy, recentSamples)
		g.mu.windows[k]++
		switch g.judgeLocked(k) {
		case worseNow:
			worse = true
			g.mu.unjudged[k], g.mu.windows[k] = histogram{}, 0
			// Background work will now be slowed down. Only new samples can show whether that is enough.
			g.mu.recentDisturbed[k] = histogram{}
		case fine:
			judged = true
			g.mu.unjudged[k], g.mu.windows[k] = histogram{}, 0
		}
	}
	if base := &g.mu.baseline[syncs]; base.total >= enoughSamples {
		g.usualSync.Store(int64(slowFactor*base.quantile(0.5) + slowMargin))
	}
	load := min(1, ended/since/manyPerSecond)
	if g.inFlight.Load() > 0 {
		load = 1
	}
	g.mu.load += min(1, since) * (load - g.mu.load)
	switch {
	case worse:
		g.mu.share = max(leastShare, g.mu.share*shrink)
		g.mu.piece = max(leastPiece, time.Duration(float64(g.mu.piece)*shrink))
	case judged:
		g.mu.share = min(mostShare, g.mu.share*grow)
		g.mu.piece = min(mostPiece, time.Duration(float64(g.mu.piece)*grow))
	}
}

// remember adds the latest samples to a histogram. If the total weight would exceed maxWeight, all
// samples are scaled down.
func remember(h, latest *histogram, maxWeight float64) {
	if latest.total == 0 {
		return
	}
	if latest.total > maxWeight {
		latest.scale(maxWeight / latest.total)
	}
	h.add(latest)
	if h.total > maxWeight {
		h.scale(maxWeight / h.total)
	}
}

type verdict int

const (
	unknown verdict = iota // too few samples
	fine
	worseNow
)

// judgeLocked compares the latencies of disturbed requests with the baseline: extreme values, the
// slowest 1%, and the median.
func (g *Governor) judgeLocked(k Kind) verdict {
	base, found := &g.mu.baseline[k], &g.mu.unjudged[k]
	if found.total == 0 {
		return unknown
	}
	known := base.total >= enoughSamples
	tail := base.quantile(0.99)
	if g.extremesLocked(k, max(extremeLatency, 3*tail)) {
		return worseNow
	}
	if found.total < enoughSamples && g.mu.windows[k] < maxWindows {
		return unknown
	}
	if known {
		slow := found.above(tail + tail/2)
		if slow >= 2 && slow > found.total/50 {
			return worseNow
		}
		middle := base.quantile(0.5)
		if found.total >= enoughSamples && found.quantile(0.5) > middle+middle/2+100*time.Microsecond {
			return worseNow
		}
	}
	return fine
}

// extremesLocked reports whether background work causes extreme latencies, that is, latencies above the given
// limit. This is the case if they occur only in disturbed requests, or more than twice as often in these as
// in the baseline.
func (g *Governor) extremesLocked(k Kind, limit time.Duration) bool {
	base, recent := &g.mu.baseline[k], &g.mu.recentDisturbed[k]
	long := recent.above(limit)
	if long < 0.5 {
		return false
	}
	usual := 0.0
	if base.total > 0 {
		usual = base.above(limit) / base.total
	}
	if usual == 0 {
		return true
	}
	return long >= 2 && long/recent.total > 2*usual
}
