// Package linearizability records the requests of concurrent clients and their answers, and checks whether a single
// correct store could have given these answers.
//
// A test creates a Recorder and starts a load of clients and watchers. While the test injects faults, the load keeps
// running. Then the test ends the load and checks the history:
//
//	rec := linearizability.NewRecorder(seed)
//	run, err := linearizability.StartLoad(rec, seed, endpoints, linearizability.Load{Clients: 8, Keys: 6})
//	// … kill, pause, partition, compact …
//	history, err := run.Finish(ctx)
//	report := linearizability.Check(history)
//	for _, v := range report.Violations { t.Error(v) }
//
// The check has three parts, each of which uses the results of the previous one:
//
//   - The events that the watchers received form the log. It has one transaction for each revision, without a gap. Every
//     watcher must have received exactly its part of the log, once and in order, and each revision in a single response
//     (watch.go).
//   - Every answer must match the log at the revision in its header, and revisions must increase with real time. If a
//     request starts after an answer with revision 17 has arrived, its own answer must have revision 17 or higher, and
//     for a write, a higher one (ops.go). This covers transactions over several keys, reads at old revisions, and leases.
//     For example, the answer to a revocation must have the revision at which the lease's keys were deleted, and the
//     answers to all renewals must have lower revisions. For n requests, this part takes O(n log n) time.
//   - For each key, porcupine searches for an order of the operations that agrees with real time and with a model of the
//     key (model.go). It also draws the picture that is saved after a failure.
//
// A write that returned an error may or may not have taken effect. The log shows whether it did, because no two writes
// have the same value. If it took effect, this must have happened only once, after the request was sent and before a
// watcher first saw the value.
//
// Some clients compete for a lock, give up their calls, and repeat them on other members. The lock must be granted in
// turn, and its holder must keep it until its lease ends (locks.go).
//
// A history may include restores, which return all keys to an earlier revision, and the contents of backups (restore.go).
package linearizability
