// Package services executes the calls that a running member receives, with its log and its replicated state. Package
// rpc calls it, after checking the requests of clients and their permissions.
//
//	Reader       answers reads from the state that this member has applied
//	Leases       renews leases, and revokes those that have expired
//	Tokens       keeps the tokens of clients valid on all members
//	PeerCalls    serves the other members
//
// For example, a client renews a lease on the follower m2. Its Leases forwards the call to the leader m1, whose
// PeerCalls passes it to Leases.RenewHere.
package services
