// Package lease manages leases. The keys attached to a lease are deleted unless a client renews the lease in time.
//
// The state of leases has two parts. The replicated part is the same on all members, and changes only when a log entry
// is applied. It contains the leases with their time to live (TTL), the keys attached to them, and the remaining time
// at the last checkpoint. The other part exists only on the leader: the deadline of each lease by the leader's clock.
// The clock never changes the replicated part. It only makes the leader propose commands that change it.
//
// # A worked example
//
// A client requests a lease of 60 seconds. All members create it when they apply the log entry:
//
//	granted, err := lessor.Grant(batch, 7, 60) // {ID: 7, TTL: 60}; bucket lease: 7 -> {ID: 7, TTL: 60}
//	lessor.Attach("lock", 7)                   // when a put names the lease
//
// On the leader, the lease also gets a deadline, 60 seconds from now. Forty seconds later, the client renews the lease:
//
//	ttl, err := lessor.Renew(ctx, 7) // 60; no log entry, only a new deadline 60 seconds from now
//
// Thirty seconds after that, the leader fails. The new leader does not have its predecessor's deadlines. It gives each
// lease its whole TTL again, plus the time that clients need to find the new leader:
//
//	lessor.Promote(term, electionTimeout) // 7 expires in 60 s + election timeout
//
// The client does not renew the lease again. When it has expired, the new leader's server receives it from
//
//	due := <-lessor.Expired() // {Term: term, Items: [7]}
//
// and proposes to revoke it, if it is still the leader of that term. Applying this entry deletes the keys, all in
// one revision, and then the lease:
//
//	keys, err := lessor.Keys(7) // [lock]; the store deletes them, which detaches each
//	lessor.Remove(batch, 7)
//
// If the lease still exists a few seconds later, Expired delivers it again. But the first proposal may only be slow,
// and a client may already have granted ID 7 again. So the server proposes nothing for a lease that has ended
// (Due.Ended), or whose revocation is in the log.
//
// # Checkpoints
//
// If every new leader restarted a lease of one day, and the leader changed daily, the lease would never expire.
// So every five minutes, the leader writes the remaining time of long leases to the log (DueCheckpoints,
// Checkpoint), and a new leader continues from there. When such a lease is renewed, the remaining time in the log
// becomes too short, and the next leader might let the lease expire early. So Renew returns only after the
// checkpoint has been cancelled through the log.
//
// A checkpoint that is not written to the database is lost in a restart, but the other members still have it. So
// without Config.CheckpointPersist, the first renewal of a long lease after a start also goes through the log.
//
// # Many leases at once
//
// If ten thousand leases expire at the same moment, revoking them takes ten thousand log entries. Expired delivers them
// in groups of a hundred, a thousand leases a second, or faster if they are later than Config.MostLate. No method of
// Lessor blocks on this.
package lease
