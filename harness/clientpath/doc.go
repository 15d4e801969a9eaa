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
//
// The stand-in renews as the same user and at the same member. The client's setting "keep" selects the leases:
//
//	streamed   those that it has renewed through a stream that is still open; the default, also for shared endpoints
//	renewed    those that it has renewed at least once
//	granted    all
//
// A command follows real time for at most Config.LongestAdvance:
//
//	event                        real time for the client                      at the limit
//	a renewal fails or is late   up to three TTLs                              the command fails
//	crash                        none
//	isolate, disconnect          two TTLs to step down, and one after heal     time jumps
//	advance until key-gone       one TTL to renew the key's lease by itself    the stand-in renews it again
package clientpath
