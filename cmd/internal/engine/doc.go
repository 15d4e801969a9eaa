// Package engine executes the commands of package verbs on a cluster, and serves this cluster to programs in any
// language:
//
//	c, err := engine.Start(engine.Settings{Members: 3, Listen: listen, DataDir: dir, Speed: 1})
//	said, err := c.Do(ctx, verbs.Command{Verb: "advance", By: 2 * time.Hour}) // returns within seconds
//
// Commands (commands.go) are written against the interfaces [Member] and [Runner], and etcd's API. The engine itself
// starts no process. Virtual members (virtual.go) run in this process, inside a bubble of package testing/synctest, on
// the machines of package machine.
//
//	client ── TCP ── link ──┐ bytes                           ┌── link ── network in memory ── member
//	                        ├──► inside (channel) ──► driver ─┤
//	Do ─────────────────────┘ functions                       └── command
//
// Processes of Upkeep or etcd (processes.go) run in real time. Their bubble is a substitute that only executes
// functions. The engine cannot look into a process, so each has a relay in the network in memory (relay.go), which
// takes the place of the member in the diagram.
//
// The interface kind (kind.go) hides these differences from the commands. Package vclock has the bubble and its driver.
//
// # Messages and the recording
//
// All raft messages pass through the post (post.go), which can delay and drop them. These messages and the events that
// members report are recorded from the first call of [Cluster.Recording], or from the first time that virtual time is
// held (recording.go). When the recording is full, its oldest events are replaced with a few events that lead to the
// same state (state.go).
//
// # Leases
//
// Clients renew their leases in real time, so they would lose them when two virtual hours pass in a second. The engine
// therefore renews the leases of connected clients while virtual time is ahead (leases.go). Before time jumps, it waits
// until the requests and the disconnects of clients have arrived (await.go).
//
// # Clients
//
// A client may get ports of its own, and then has its own host in the network of the bubble (clients.go). Its calls
// pass through interceptors on the members (intercept.go), which ask package faults what they suffer, and report them
// to the packages history and diagnosis (traffic.go). A schedule can also do maintenance around a request (disturb.go).
package engine
