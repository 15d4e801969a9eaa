// Package apply is the replicated state machine. It applies committed log entries to the store.
//
// The raft node calls [Machine.Apply] in log order, from one goroutine on each member. For example, a put is applied as follows:
//
//	entry 42 {put foo=bar, ID 7}
//	  batch := backend.Begin()                     // collects the writes of this entry
//	  alarms.Check(put)                            // an alarm may refuse the put, on every member alike
//	  txn := store.Begin(batch); txn.Put(foo, bar) // revision 9.0, in the index and in the batch
//	  lessor.Attach(foo, lease)                    // only if the put names a lease
//	  txn.End()                                    // makes revision 9 readable
//	  hub.Notify(9, events)                        // queues the events for watchers
//	batch.Commit(42, term)                         // index 42 becomes durable together with these writes
//	result: PutResponse{revision 9}                // wakes the call that waits for ID 7
//
// Apply does not depend on clocks, file sizes or local settings, so members that apply the same log reach the same state. A refusal
// is a result and changes nothing: the lease does not exist, the revision is compacted, or there is no space. Any other error means
// that the state of this member can no longer be trusted. The result is then a [raftnode.FatalError], which stops the node.
//
// The commands are dispatched in machine.go. Each kind of command has its own file.
package apply
