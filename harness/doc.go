// Package harness has no code. The packages below it run whole clusters, for `upkeep local` and for tests.
//
// A fleet has the members, each on a simulated machine or in a subprocess. localcluster starts clusters, and engine
// executes their commands. clientpath carries the requests of clients, and history records a test.
//
// # A command for a local cluster
//
// `upkeep local kill leader` is typed in one terminal, while the cluster runs in another process.
//
//  1. cmd/upkeep/local/remote.go checks that the data directory is locked, reads the control URL from it, and sends the
//     words there. No process ID is stored, so a stale file cannot hit another process.
//  2. localcluster/commands.go parses the words with the table in verbs/table.go. The prompt, the console, tests, labs,
//     scenes and the playground all enter here.
//  3. engine/cluster.go runs one command at a time, on the clock of vclock/bubble.go. It adds the command to
//     history/timeline.go, and asks who leads.
//  4. engine/commands.go has the function for the verb, which calls Kill in fleet/lifecycle.go. The member's port shuts
//     out the clients. For a process, localcluster/process.go sends a signal. A virtual member loses power
//     (machine/machine.go).
//
// The prompt and the labs read lines with cmd/upkeep/prompt/editor. course/vocabulary knows which of them are
// for upkeepctl. These run in the shell of the labs instead, with the guards of cmd/upkeep/prompt/client. In a
// terminal, history/news.go turns the events and the logs of the members into plain sentences.
//
// # A request of a test
//
// clientpath/intercept.go asks faults/inject.go for the fault of each request, and reports its effect to
// history/changes.go. Package diagnosis finds the mistakes of clients in this traffic, and cmd/upkeep/local/explore
// decides which failures are bugs.
package harness
