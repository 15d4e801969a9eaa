// Package likeetcd makes a member behave like etcd where etcd is harder on its clients, for --like=etcd. A program
// whose tests pass on such a member has met the behavior that it will meet in production. docs/compatibility.md and
// tests/e2e/interop/compat/differences.md mark the differences that are reproduced.
//
// The package works at the edge of the member: it intercepts calls, packages rpc and services call it where etcd
// differs, and it wraps the state machine of the raft node. Apply and the storage do not know about it.
//
// For example, a client calls Defragment on m1, and another client sends a put and a range to m1 in the meantime:
//
//	Defragment   blocks m1, copies the file as usual, and lifts the block when etcd would have finished
//	Put          is proposed and applied at once, so clients of m2 see it; the response waits for the block, or for the request timeout
//	Range        waits for the block before it reads
//
// m1 still applies its log, but no client can tell.
//
// TestLikeEtcd in tests/e2e/interop/compat runs scenarios for each behavior on etcd and on this package, and compares the observations.
// tests/e2e/interop/stories searches for behavior that is missing.
package likeetcd
