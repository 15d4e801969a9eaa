package room

import (
	"sync"
	"time"
)

// WriteRate measures how fast the last half of a quota was written. Its window is a number of bytes, and not a time, so
// it suits a file that fills in seconds or in months, and keeps its value while an alarm stops the writes. The zero
// value is ready for use.
type WriteRate struct {
	mu struct {
		sync.Mutex
		marks []writeMark // oldest first, and at least TrimBytes apart
		// total is the last argument of Note or Skip, and skipped the part of it that does not count.
		total, skipped int64
	}
}

type writeMark struct {
	at      time.Time
	written int64
	added   int64 // since the previous mark, or since the start
	// burst means that a quarter of the quota has arrived at once, after the start or a pause. Note is called only for
	// each commit, so it cannot tell how long these writes have taken.
	burst bool
}

// Skip is like Note, but the writes since the last call do not count. During an alarm, they are deletions with which an
// operator makes room, and say nothing about the clients.
func (r *WriteRate) Skip(written int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.skipped += written - r.mu.total
	r.mu.total = written
}

// Note records the size of all writes so far. On a small disk, quota is the result of SmallerLimit.
func (r *WriteRate) Note(written, quota int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.total = written
	written -= r.mu.skipped
	marks := r.mu.marks
	if quota <= 0 || len(marks) > 0 && written-marks[len(marks)-1].written <= TrimBytes(quota) {
		return
	}
	for len(marks) > 2 && written-marks[1].written >= quota/2 {
		marks = marks[1:]
	}
	var last writeMark
	if len(marks) > 0 {
		last = marks[len(marks)-1]
	}
	added := written - last.written
	burst := added >= quota/4 && time.Since(last.at) > time.Second
	r.mu.marks = append(marks, writeMark{time.Now(), written, added, burst})
}

// PerSecond returns the rate in bytes, or 0 if too little was written, or most of it in bursts. The fastest quarter of
// the window counts, because the others may include outages.
func (r *WriteRate) PerSecond() (rate float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	marks := r.mu.marks
	if len(marks) < 3 || mostlyBursts(marks) {
		return 0
	}
	quarter := (len(marks) + 2) / 4
	for i, to := range marks[quarter:] {
		from := marks[i]
		rate = max(rate, float64(to.written-from.written)/max(to.at.Sub(from.at), time.Millisecond).Seconds())
	}
	return rate
}

func mostlyBursts(marks []writeMark) bool {
	var bursts, all int64
	for _, m := range marks {
		if all += m.added; m.burst {
			bursts += m.added
		}
	}
	return 2*bursts > all
}
