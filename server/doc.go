// Package server assembles a member from its parts, and shuts it down. Nearly all behavior is in the packages below it.
//
// # Layers
//
// A package may import its own layer and those below it. tests/lint/tidy enforces this.
//
//	api/          faces clients, peers and monitoring
//	maintenance/  keeps the databases healthy
//	cluster/      determines who the members are
//	state/        is what the log changes, as one member has applied it
//	the rest      knows nothing about the data: config, budget, metrics, tracing
//
// # A start
//
// As an example, m1 is one of three members and restarts after a power failure. Package lifetime finds nothing to repair, so [Start] opens
// the parts in this order (start.go). Each file open_*.go connects the parts of one layer.
//
//	boot         reads the identity of m1 from the data directory, and opens its log and its database
//	replica      loads the replicated state from the database
//	selfcheck    stops m1 if the other members report that its log used to be longer than it is now
//	raftnode     applies the rest of the log to replica, and takes part in elections
//	reconfig     publishes m1, changes the membership and transfers leadership
//	executor     executes the maintenance tasks of m1
//	endpoints    serve the peers m2 and m3
//
// Then Start returns. In the background, m1 waits for a leader and publishes its name and client URLs through the log
// (run.go). After that it serves clients, and the channel that [Server.Ready] returns is closed.
//
// A client's put arrives in server/api/rpc, which calls the parts that open_api.go names: nospace checks the quota,
// and proposal blocks until the command has been applied to replica.
//
// [Server.Close] transfers leadership, makes clients reconnect to m2 or m3, and closes the parts in roughly the reverse order.
package server
