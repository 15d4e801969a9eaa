package wide

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// cost is the mean cost of the trials in a batch.
type cost struct {
	took time.Duration
	// cpu is that of the servers. It is approximate for short trials with a preparation, because the kernel reports the
	// time of a running thread late.
	cpu time.Duration
	// client is the CPU time of the client.
	client time.Duration
}

// pair has a batch of each program, with the same trials, one right after the other.
type pair [2]cost

const (
	// minPairs is the smallest number that gives an interval for the median; see interval.
	minPairs = 6
	// pairTime is short, so that both programs meet the same load of the machine.
	pairTime = 30 * time.Millisecond
	// If the timed part of the first pair takes slowPair, the effect of cold caches is negligible, so it counts.
	slowPair = 300 * time.Millisecond
)

// compare runs pairs of batches for the given time. The programs take turns in going first. They always execute the
// same number of trials, so that their stores stay equal. The first pair only warms up, and determines this number.
func compare(batch func(program, trials int) (cost, error), limit time.Duration, once bool) (pairs []pair, err error) {
	run := func(trials int) (p pair, took time.Duration, err error) {
		began := time.Now()
		for _, program := range []int{len(pairs) % 2, 1 - len(pairs)%2} {
			if p[program], err = batch(program, trials); err != nil {
				return p, 0, err
			}
		}
		return p, time.Since(began), nil
	}
	began := time.Now()
	first, took, err := run(1)
	if err != nil {
		return nil, err
	}
	if once || first[0].took+first[1].took >= slowPair {
		pairs = append(pairs, first)
	}
	trials := int(max(1, pairTime/max(took, time.Microsecond)))
	for !once && (len(pairs) < minPairs || time.Since(began) < limit) {
		p, _, err := run(trials)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, p)
	}
	return pairs, nil
}

// Result compares the programs for one operation. The times are medians.
type Result struct {
	Name string
	// Command tells whether the operation is a process.
	Command bool
	// If Err is set, the result has no figures.
	Err       error
	Took, CPU [2]time.Duration
	// Share is the median of the shares in all pairs. With a confidence of 95 %, it is between Low and High.
	Share, Low, High float64
	Floor            Floor
	// Used lists the methods and the command lines that were timed on the second program.
	Used []string
}

func newResult(name string, pairs []pair, used map[string]bool, err error) Result {
	r := Result{Name: name, Err: err, Used: slices.Sorted(maps.Keys(used))}
	if err != nil {
		return r
	}
	sorted := func(figure func(pair) float64) (all []float64) {
		for _, p := range pairs {
			all = append(all, figure(p))
		}
		slices.Sort(all)
		return all
	}
	for i := range 2 {
		r.Took[i] = time.Duration(median(sorted(func(p pair) float64 { return float64(p[i].took) })))
		r.CPU[i] = time.Duration(median(sorted(func(p pair) float64 { return float64(p[i].cpu) })))
	}
	r.Floor.Client = time.Duration(median(sorted(func(p pair) float64 {
		return float64(min(p[0].client, p[1].client, max(0, p[1].took-p[1].cpu)))
	})))
	shares := sorted(func(p pair) float64 { return float64(p[1].took) / float64(p[0].took) })
	r.Share = median(shares)
	r.Low, r.High = interval(shares)
	return r
}

// Slower reports whether the second program is slower beyond the noise.
func (r Result) Slower() bool { return r.Err == nil && r.Low > 1 }

func (r Result) String() string {
	if r.Err != nil {
		return fmt.Sprintf("%s: FAILED: %v", r.Name, r.Err)
	}
	return fmt.Sprintf("%s: %.2f (%.2f to %.2f)", r.Name, r.Share, r.Low, r.High)
}

func median(sorted []float64) float64 {
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// interval returns a confidence interval of 95 % for the median, whatever the distribution of the values is. Each value
// is below the true median with a probability of one half, so the number of such values is binomial. The interval
// leaves out as many values at each end as this distribution allows.
func interval(sorted []float64) (low, high float64) {
	n := len(sorted)
	low, high = 0, math.Inf(1)
	logExactly := -float64(n) * math.Ln2 // of the probability that exactly k values are below the median
	atMost := 0.0
	for k := range n {
		if atMost += math.Exp(logExactly); atMost > 0.025 {
			break
		}
		low, high = sorted[k], sorted[n-1-k]
		logExactly += math.Log(float64(n-k) / float64(k+1))
	}
	return low, high
}
