package lease

// Draft loads the leases of the backend into a new lessor, which is never primary and reports no metrics. The caller
// attaches the keys, may apply entries to the draft, and then passes it to Adopt. It must also close the draft.
func (l *Lessor) Draft() (*Lessor, error) {
	cfg := l.cfg
	cfg.Granted, cfg.Revoked, cfg.Renewed = nil, nil, nil
	return open(l.load, cfg)
}

// Adopt replaces all leases and their keys with those of a draft, in one step. Afterwards, the draft may only be
// closed. Only the apply goroutine may call Adopt.
func (l *Lessor) Adopt(draft *Lessor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clearDeadlinesLocked()
	l.leases = draft.leases
	if l.primary {
		l.scheduleAllLocked()
	}
	l.keys.adopt(&draft.keys)
	l.orphans.adopt(&draft.orphans)
}

func (a *attachments) adopt(draft *attachments) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.byKey, a.byLease = draft.byKey, draft.byLease
}
