package overload

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// Scenario is a load that some clients put on a cluster.
type Scenario struct {
	Name string
	// Measured scenarios only measure latencies. Tests skip them.
	Measured bool
	// prepare changes the cluster before the measurement starts. It may be nil.
	prepare func(ctx context.Context, t testing.TB, c *Cluster) error
	// enough returns the minimum number of answers and errors. On a busy machine, the load continues beyond
	// Size.Duration until it has received them.
	enough func(Size) int
	// load runs the clients. It returns when they are done or when ctx ends.
	load func(ctx context.Context, c *Cluster, r *record)
}

// Run runs a scenario once and returns the outcome. It fails t only if the scenario cannot be run.
func (c *Cluster) Run(t testing.TB, s Scenario) *Outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), c.size.Duration+2*patience)
	defer cancel()
	if s.prepare != nil {
		if err := s.prepare(ctx, t, c); err != nil {
			t.Fatalf("preparing the cluster: %v", err)
		}
	}
	if err := c.findLeader(ctx); err != nil {
		t.Fatal(err)
	}
	r := &record{}
	peak := c.watchMemory()
	pulse := startPulse(ctx, c)
	began := time.Now()
	loadCtx, endLoad := context.WithCancel(ctx)
	defer endLoad()
	go func() {
		defer endLoad()
		for ctx.Err() == nil && (time.Since(began) < c.size.Duration || !c.hasSeen(s.enough(c.size), r, pulse)) {
			time.Sleep(20 * time.Millisecond)
		}
	}()
	s.load(loadCtx, c, r)
	o := &Outcome{Enforced: c.enforced, Took: time.Since(began)}
	for ctx.Err() == nil && !c.hasSeen(0, r, pulse) {
		time.Sleep(20 * time.Millisecond)
	}
	o.Puts = pulse.stop(r)
	c.checkAfterwards(t, pulse, r, o)
	o.PeakBytes, o.Answers, o.Refusals, o.ReadBytes, o.Faults = peak(), r.answers, r.refusals, r.readBytes, r.listFaults()
	return o
}

// hasSeen reports whether the load has received at least the given number of responses, and the small puts have
// received three. It also returns true if a member has ended.
func (c *Cluster) hasSeen(minimum int, r *record, p *pulse) bool {
	const puts = 3
	return slices.ContainsFunc(c.Members, hasExited) || r.responses() >= minimum && p.responses.Load() >= puts
}

// checkAfterwards reads the last small put from each member, and lists the members that have ended.
func (c *Cluster) checkAfterwards(t testing.TB, p *pulse, r *record, o *Outcome) {
	t.Helper()
	wait := patience
	if slices.ContainsFunc(c.Members, hasExited) {
		wait = 5 * time.Second // one member has ended, so it is not worth waiting long for the others to answer
	}
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	term := c.term
	if err := c.findLeader(ctx); err != nil {
		r.fault("%v", err)
	}
	o.Elections = int(c.term - term)
	together(len(c.Members), func(i int) {
		m := c.Members[i]
		if err := p.check(ctx, m); err != nil && !hasExited(m) {
			r.fault("%s afterwards: %v", m.Name, err)
		}
	})
	for _, m := range c.Members {
		if hasExited(m) {
			o.Dead = append(o.Dead, m.Name+howItEnded(m.WaitExit()))
		}
	}
}

func howItEnded(exitCode int) string {
	if exitCode == -1 {
		return " was killed"
	}
	return fmt.Sprintf(" ended with exit code %d", exitCode)
}

// pulse is an ordinary client that runs during the load. It sends small puts to the leader, one after another.
type pulse struct {
	cancel       context.CancelFunc
	done         chan struct{}
	acknowledged atomic.Int64 // last acknowledged value
	responses    atomic.Int64 // answers and errors
	puts         Latencies
	failed       int
	last         error
}

const (
	pulseKey   = "pulse"
	pulsePause = 5 * time.Millisecond
	// pulsePatience is the timeout of a small put.
	pulsePatience = 10 * time.Second
)

func startPulse(ctx context.Context, c *Cluster) *pulse {
	p := &pulse{done: make(chan struct{})}
	ctx, p.cancel = context.WithCancel(ctx)
	client := c.Members[c.leader].Client()
	go func() {
		defer close(p.done)
		defer client.Close()
		for n := time.Now().UnixNano(); ctx.Err() == nil; n++ { // starts from the clock, so that values also increase from one scenario to the next
			p.put(ctx, client, n)
			time.Sleep(pulsePause)
		}
	}()
	return p
}

func (p *pulse) put(ctx context.Context, client *clientv3.Client, n int64) {
	limited, cancel := context.WithTimeout(ctx, pulsePatience)
	defer cancel()
	began := time.Now()
	_, err := client.Put(limited, pulseKey, strconv.FormatInt(n, 10))
	switch {
	case err == nil:
		p.responses.Add(1)
		p.acknowledged.Store(n)
		p.puts = append(p.puts, time.Since(began))
	case ctx.Err() == nil:
		p.responses.Add(1)
		p.failed++
		p.last = err
	}
}

// stop ends the puts. It records a fault if at least half of them failed.
func (p *pulse) stop(r *record) Latencies {
	p.cancel()
	<-p.done
	if p.failed >= len(p.puts) {
		r.fault("%d small puts to the leader succeeded, %d failed, the last with: %v", len(p.puts), p.failed, p.last)
	}
	slices.Sort(p.puts)
	return p.puts
}

// check reads the key of the small puts from a member, and returns an error if the last acknowledged value is missing.
// A put without an answer may have taken effect, so a higher value is also correct.
func (p *pulse) check(ctx context.Context, m *proc.Member) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-m.Exited():
			cancel()
		case <-ctx.Done():
		}
	}()
	client, err := connect(m.ClientURL)
	if err != nil {
		return err
	}
	defer client.Close()
	answer, err := client.Get(ctx, pulseKey)
	if err != nil {
		return err
	}
	want := p.acknowledged.Load()
	if want == 0 {
		return nil
	}
	if len(answer.Kvs) != 1 {
		return fmt.Errorf("an acknowledged key is missing")
	}
	if got, err := strconv.ParseInt(string(answer.Kvs[0].Value), 10, 64); err != nil || got < want {
		return fmt.Errorf("the value is %q, but %d was acknowledged", answer.Kvs[0].Value, want)
	}
	return nil
}
