package engine

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/clientpath"
	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
)

// expire ends leases as if their owners had been disconnected for a whole TTL, and gives the owners time to recover.
//
// Clients run in real time, so waiting for the TTL would exceed the timeouts of most tests. expire produces the result
// at once: the lease and its keys are gone, and the owner gets the answer that it would get after such an outage.
func (d *disturber) expire(delay clientpath.Delay) {
	var leases map[int64]bool
	var registrations int
	delay(clientpath.SlowRenewal, func() (complete bool) {
		leases, registrations, complete = d.leasesToExpire()
		return complete && len(leases) > 0
	})
	lasting, cancel := context.WithTimeout(context.Background(), d.fleet.Patience)
	defer cancel()
	before, expired := len(d.test.Traffic.Test())-1, false
	for id := range leases {
		revoke := func() error { _, err := d.fleet.Client().Revoke(lasting, clientv3.LeaseID(id)); return err }
		expired = d.path.Leases.Expire(id, revoke) == nil || expired
	}
	if !expired {
		d.spare(faults.Expired)
		return
	}
	since := func() diagnosis.Test {
		facts := d.test.Traffic.Test()
		return facts[min(before, len(facts)):] // a reset may have intervened
	}
	recovered := func() bool { return len(since().Leased()) >= registrations }
	// An owner without an open stream is notified only at its next renewal.
	delay(diagnosis.RecoveryTime, func() bool { return recovered() || since().Has(diagnosis.Refused) })
	delay(diagnosis.RecoveryTime, recovered)
	delay(quietTime, never)
}

// leasesToExpire returns the leases of registrations that their clients renew, and the number of their keys. If there
// are none, it returns those of locks. complete is false if a lease with keys has not been renewed yet.
func (d *disturber) leasesToExpire() (leases map[int64]bool, registrations int, complete bool) {
	leases, locks, complete := map[int64]bool{}, map[int64]bool{}, true
	for _, put := range d.test.Traffic.Test().Leased() {
		switch {
		case put.Client == faults.SparedClient:
		case !d.path.Leases.WasRenewed(put.Lease):
			complete = false
		case put.Conditional:
			locks[put.Lease] = true
		default:
			leases[put.Lease] = true
			registrations++
		}
	}
	if registrations == 0 {
		leases = locks
	}
	return leases, registrations, complete
}
