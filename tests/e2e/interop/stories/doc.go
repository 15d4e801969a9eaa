// Package stories searches for differences between etcd and --like=etcd.
//
// A story is a script of package tests/support/scenario. It is played once on processes of etcd, and once on virtual
// members with a frozen clock, as in the tests of users. Each step yields one observation:
//
//	upkeep local --members=3
//	lead 1
//	client c
//	kill 1
//
//	probe m2 put a 7
//	----
//	error: Unavailable: etcdserver: request timed out
//
//	probe m3 json briefly get
//	----
//	revision 1:
//
// The probes are the actions of a client on a member (actions_test.go), by gRPC unless they say "json". With "briefly",
// the client gives up early, so the next steps happen in the middle of the work that it has requested.
//
// etcd's observations depend on races, so a story that differs is played on etcd several times. --like=etcd may report
// a failure if etcd has reported it once, but a success only if etcd fails in at most half of the plays.
//
// Clients reach etcd's own ports, unless a story has a command that needs the relay, such as "fail" or "defrag by=".
// A stalled snapshot causes a long defragmentation in etcd itself. Locks and elections are held by etcd's Go client
// (session_test.go).
//
// TestSearch runs in the full run. It generates stories from seeds, and shrinks and prints those that differ:
//
//	go test ./tests/e2e/interop/stories -run TestSearch -timeout 2h -stories 500
//
// After the repair, save the printed script in testdata. TestRecorded plays these files without etcd, and with -rewrite
// records their outputs on etcd again.
package stories
