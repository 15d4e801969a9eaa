package budget

import "time"

const (
	// patience is how long a client may receive nothing of its response. After that, the client is disconnected if other requests
	// wait for memory.
	patience = 5 * time.Second
	// leastRate is the minimum average rate of a client, in bytes per second. For each response, the client gets an additional time of
	// patience, so that it may pause once.
	leastRate = 2 << 20
	// checkInterval is the time between two checks for slow clients, which run while requests wait.
	checkInterval = time.Second
)

// dropSlow disconnects slow clients if their memory is needed for a waiting request.
func (b *Budget) dropSlow() {
	now := time.Now()
	var slow []func()
	b.mu.Lock()
	if first := b.line.first(); first != nil {
		b.check.Reset(checkInterval)
		for r := range b.reserved {
			if !b.fitsLocked(first) && r.isSlowLocked(now) && r.client.Disconnect != nil {
				slow = append(slow, r.client.Disconnect)
				r.client.Disconnect = nil
				b.dropped++
			}
		}
	}
	b.mu.Unlock()
	for _, disconnect := range slow {
		disconnect()
	}
}

// Drop disconnects a client that receives nothing, although others need the memory of the data that is being sent to it.
func (b *Budget) Drop(client Client) {
	if b != nil {
		b.mu.Lock()
		b.dropped++
		b.mu.Unlock()
	}
	client.Disconnect()
}

func (r *Reservation) isSlowLocked(now time.Time) bool {
	if r.due.IsZero() {
		return false
	}
	if r.client.Written != nil && !r.progress.IsZero() {
		// A client may receive steadily, although no part is released: a large response may consist of a single part, and thousands of
		// small ones may share a connection.
		if written := r.client.Written(); written != r.writtenLast {
			r.writtenLast, r.grew = written, now
		}
		late := now.Sub(r.progress) - patience
		overdue := !r.small && !r.spare && now.After(r.due)
		return overdue || now.Sub(r.grew) > patience || float64(r.writtenLast-r.writtenBefore) < leastRate*late.Seconds()
	}
	progress := r.progress
	if r.client.Copies > 0 {
		progress = r.client.Progress() // zero while the gateway converts the response
	}
	return now.After(r.due) || !progress.IsZero() && now.Sub(progress) > patience
}

func (r *Reservation) noteProgressLocked() {
	if r.unlisted { // dropSlow never sees it
		return
	}
	r.progress = time.Now()
	if r.client.Written != nil {
		r.writtenBefore = r.client.Written()
		r.writtenLast, r.grew = r.writtenBefore, r.progress
	}
}

// SendPart calls send, which sends a part of a response that needs all of its memory until the end. If send blocks for longer than
// patience, the client counts as slow.
func (r *Reservation) SendPart(send func() error) error {
	if r == nil {
		return send()
	}
	r.expect(time.Now().Add(patience))
	defer r.expect(time.Time{})
	return send()
}

// expect sets the time by which the client must have received something, or zero if nothing is being sent.
func (r *Reservation) expect(due time.Time) {
	r.lock()
	defer r.unlock()
	r.due = due
}
