// Package clientpath is the way from clients in other processes to the members of a cluster:
//
//	client ── TCP ── endpoint ── link ── network in memory ── Observer ── member
//
// Each member has a [Port]. All clients share its main endpoint, and a [Client] with a name has one of its own. A link
// carries the bytes of a connection into the bubble of package vclock. The member, which may be any gRPC server in the
// network, installs the port's [Observer]. That asks package faults what each call suffers, and reports the call to
// package history.
//
// Clients renew their leases in real time, so they would lose them when two virtual hours pass in a second. A stand-in
// therefore repeats their renewals (standin.go). If a fault breaks these, the clock follows real time, and the clients
// act by themselves (breaks.go). The same holds for clients that the test has cut off (cutoff.go), and for the lease of
// a key whose end the test waits for (trial.go).
package clientpath
