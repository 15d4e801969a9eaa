package diagnosis

import (
	"fmt"
	"maps"
	"time"
)

// Leased maps each key that has a lease to the fact that has written it.
//
// A key that was written under a condition on itself counts as a lock, which another client may hold once the lease
// has expired. So do the other keys of its lease. Any other key counts as a registration, which its owner should write
// again.
type Leased map[string]Fact

// Follow applies the next fact of a test.
func (l Leased) Follow(f Fact) {
	switch {
	case f.Kind == Written && f.Lease != 0:
		l[string(f.Key)] = f
	case f.Kind == Written, f.Kind == Deleted && len(f.End) == 0:
		delete(l, string(f.Key))
	case f.Kind == Deleted:
		maps.DeleteFunc(l, func(_ string, put Fact) bool { return f.has(put.Key) })
	case f.Kind == Expired, f.Op == "revoke" && f.Applied:
		maps.DeleteFunc(l, func(_ string, put Fact) bool { return put.Lease == f.Lease })
	}
}

// Leased returns the keys that have a lease after the last fact.
func (t Test) Leased() Leased {
	l := Leased{}
	for _, f := range t {
		l.Follow(f)
	}
	return l
}

// leaseCauses finds owners that were notified of the expiry of their lease, and have not registered again.
func (t Test) leaseCauses() []Cause {
	return t.examine(func(f Fact) bool { return f.Kind == Expired }, func(i int) Cause {
		lease := t[i].Lease
		put := t.previous(i, func(f Fact) bool { return f.Kind == Written && f.Lease == lease })
		refused := t.next(put, func(f Fact) bool { return f.Kind == Refused && f.Lease == lease })
		locks := func(f Fact) bool { return f.Kind == Written && f.Lease == lease && f.Conditional }
		if put < 0 || refused < 0 || t.any(locks) {
			return Cause{}
		}
		withdrawn := t.next(put, func(f Fact) bool { return f.Op == "delete" && f.has(t[put].Key) })
		if withdrawn >= 0 && t[withdrawn].At.Sub(t[refused].At) < RecoveryTime/2 {
			return Cause{} // the owner no longer wanted the key
		}
		c := Cause{Rule: LostLease, Subject: t[put].Keys.Text(), Remedy: leaseRemedy}
		c.Since, c.Waited = t[refused].At, t.remaining(refused)
		c.Text = fmt.Sprintf("the lease of %s expired, and its owner was notified, but did not write the key again",
			c.Subject)
		// The new key may have another name, because names often contain the lease.
		again := t.next(min(i, refused), func(f Fact) bool {
			return f.Kind == Written && f.Lease != 0 && f.Client == t[put].Client
		})
		if again >= 0 {
			if c.Waited = t[again].At.Sub(t[refused].At); c.Waited < RecoveryTime {
				return Cause{}
			}
			c.Text += fmt.Sprintf(" within %v", RecoveryTime)
		}
		return c
	})
}

// RecoveryTime is the real time that an owner gets to replace an expired lease.
const RecoveryTime = 3 * time.Second
