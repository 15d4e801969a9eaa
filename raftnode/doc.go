// Package raftnode replicates a state machine. It connects raft with the write-ahead log (package wal), a Transport to the other members,
// and the StateMachine that applies the committed entries.
//
// # A worked example: one put
//
// A cluster has the members A, B and C, and B is the leader. A caller on A proposes a put:
//
//	result, err := node.Propose(ctx, &pb.InternalRaftRequest{Put: put})
//
// This is what happens:
//
//  1. Propose runs on the caller's goroutine. It gives the request an ID, encodes it, registers the call in waiters under that ID, and
//     queues the encoded request.
//  2. A's loop is the only goroutine that calls raft. It takes all queued requests and sends them to B. Several requests share one log
//     entry, in which each keeps its ID.
//  3. B's loop passes the entry to raft, which appends it to the log. Raft's next Ready contains a message to B's appender and messages
//     to A and C, so the disk and the network work in parallel.
//  4. B's appender writes all queued entries and syncs once for each 1.5 MiB of them. A and C do the same, and
//     acknowledge the entry when it is durable.
//  5. The entry is committed once two of the three members have it on disk. On each member, the applier then decodes the entry and calls
//     the state machine. A's applier finds the ID in waiters and delivers the result to the caller.
//
// The goroutines block only on channels. They cannot deadlock, because they wait for each other in one direction: the appender waits for
// the applier (to restore a snapshot), the applier waits for the loop (to switch configurations), and the loop waits for no other
// goroutine. The documentation of Node lists them.
//
// A shipment is one message in which a member passes proposals to the leader, which may be itself. A handover is always
// a transfer of leadership.
//
// # The stages
//
// The loop, the appender, the applier and the commits of the database run side by side. Any of them may stall for any
// time while the others continue, and the member may crash at any point. This is what each stage may make visible, and
// what must have happened before that:
//
//	stage     makes visible                            only after
//	--------  ---------------------------------------  ------------------------------------------------------------
//	loop      to members: entries, heartbeats and      nothing. The term of a leader is durable before it is elected,
//	          their responses, requests for pre-votes  and its own log counts for a majority only once it is synced
//	          to the applier: committed entries        they are durable in this member's log
//	          to readers: a read index                 the leader has committed an entry of its own term
//	appender  to members: requests for votes, votes    the term and the vote are durable
//	          to members and raft: acknowledgements    the entries, and all jobs before them, are durable
//	          the same, for a snapshot                 its record is durable, and the applier has installed the state
//	          the release of old segments              a later snapshot record is durable, with a commit index that
//	                                                   covers it
//	applier   to readers: the applied index            the state has the entry, and the loop has its configuration
//	          to callers: results                      the applied index is visible
//	          to raft: that entries are applied        the same; their effects need not be durable
//	database  to the loop: StateMachine.Durable        the effects and their index are durable, in one transaction
//
// The loop drops entries from memory, and writes snapshot records, only up to an index that is both applied and durable
// in the database. Only the entries up to a barrier leave memory as soon as they are applied (trimmer.cut). A rebuild
// takes the database back to an earlier index, so it holds the log first (rebuild.go).
//
// Raft's documentation of AsyncStorageWrites has four rules. The node follows them in this way:
//
//   - The messages for each storage goroutine are processed in order, and none is dropped. The only exception is that
//     the term and the vote overtake entries; vote.go explains why that is safe.
//   - The responses of an append are delivered when all its writes are durable. A new commit index alone is not synced,
//     which raft's MustSync allows. A start therefore derives a commit index from what is durable (initialState).
//     A response that only repeats the last acknowledgement is omitted (acknowledged.go).
//   - The effects of applied entries need not be durable, because a start applies the entries again.
//   - All other messages may be sent at once. The node is stricter, and delays the requests for votes (vote.go).
//
// # The three copies of the configuration
//
//	copy            changed by  when
//	--------------  ----------  ------------------------------------------------------------------------------------
//	raft's own      the loop    when the applier reaches a change, and at the moment when raft accepts a snapshot
//	raftState.conf  the loop    when the applier reaches a change, and when it has installed the state of a snapshot
//	the database    the applier in the transaction of the change, or together with the whole state
//
// Raft counts votes with its own copy. raftState.conf lists the configurations by index, for snapshot records and
// rebuilds. A start takes both from the database. All three are equal unless a change or a snapshot is being applied.
//
// Raft's documentation does not mention that a snapshot can overtake the applier. Raft's copy is then ahead, and older
// changes must not reach it (switchConfiguration). Raft does not campaign until the applier has installed the state.
//
// Raft's copy may also be behind the log, but by at most one change when this member campaigns. The majorities of two
// configurations overlap only if these differ by one member. So a leader appends a change only after it has applied the
// previous one, and raft does not campaign while it knows of a committed change that is not applied.
//
// # A change of leader
//
// The message from A to B contains the current term, and B's raft ignores the message once that term has ended. So the put enters the log
// in that term or never. The first entry of a later term that A applies settles the question: if the put has not been applied by then, it
// is not in the log, and A proposes it again. A does not need to know why the put was lost. An explicit rejection by B would not be enough,
// because a leader that has failed cannot send one. A leader that was deposed repeats its own commands in the same way.
//
// If B tries to transfer leadership and the transfer fails, B remains the leader in the same term. B therefore keeps the proposals that it
// receives during a transfer, and appends them afterwards.
//
// # Overload
//
// Clients may write faster than the leader's disk. Their commands then wait on the member that received them, not in the leader's memory:
//
//	call ──► admission ──► proposalQueue ──► log of the leader ──► applied
//	         memory        window of this    window of the leader
//	                       member
//
// A window limits the bytes in flight to about the amount that the member applied in the last half second. When the leader's window for
// forwarded commands is full, the leader stops reading them. The members that forwarded them receive no results, so their own windows fill
// up, and their clients wait in admission. If a call times out before its command was shipped to the leader, its error says that the
// command will not be applied. All limits are in limits.go.
//
// Heartbeats, votes and read index requests have queues of their own, so overload does not delay them. If another voter applies entries
// much earlier than the leader, the leader transfers leadership to that voter.
//
// # Reads
//
// LinearizableRead waits until this member has applied every entry that was committed before the call. To learn the index of the last
// one, the loop asks the leader for a read index, which the leader confirms with a majority. Reads that arrive while a request is in
// progress share the next one. The only voter of a cluster needs no request. See read.go.
//
// # Log compaction
//
// The state machine applies entries before their effects are on disk. An entry may be removed from the log only once its effects are
// durable, that is, once StateMachine.Durable returns its index or a higher one:
//
//   - In memory, the last CatchUpEntries of the durable entries are kept for slow followers. If all members have them, only a few are kept.
//   - In the WAL, a snapshot record is written every SnapshotEntries entries, and the segments before it are removed. Segments with
//     entries that another member lacks are kept, as long as they are not much larger than the state. On a small disk,
//     records are more frequent, and a follower waits for them before it accepts more entries (unrecorded.go).
//
// A member that lacks entries which are no longer in memory receives them from the WAL (feed.go). If that is impossible, or the state is
// smaller, it receives the whole state: StateMachine.Snapshot pins the state, the transport streams it, and InstallSnapshot on the
// receiving member puts it in place.
//
// # The first election
//
// A cluster that starts does not wait for an election timeout. Once all voters are connected and none knows a leader,
// the one with the newest log campaigns (opening.go).
//
// # Members of etcd
//
// The transport first tries its own protocol, in which entries cannot block heartbeats, an interrupted state transfer
// continues, and calls between members share the connection. With a member of etcd, it speaks etcd's protocol instead
// (package etcdpeer). The log must then be plain: it contains only entries that etcd understands (plain.go).
package raftnode
