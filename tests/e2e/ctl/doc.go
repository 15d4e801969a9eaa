// Package ctl compares upkeepctl with the real etcdctl and etcdutl. It also compares the output of etcd's tools on
// Upkeep with their output on etcd.
//
// Commands that change data run as a script on a new etcd server and on a new Upkeep server. Every line of output must
// equal the output of etcdctl on etcd, which is recorded in testdata/etcd:
//
//	{args: `put a 1 --prev-kv`},          // all print OK, then the previous pair
//	{args: `get a -w table`},             // all fail with exit code 4
//
// Normally, upkeepctl runs every line, most of them in a single process (shell_test.go), and etcdctl runs one line out
// of sixteen. The full run executes each script completely with each tool, and every line in its own process. With
// -short, upkeepctl runs every line on Upkeep, and no program of etcd is needed. After a change of a script, or of the
// etcd version in tests/e2e/interop/peer, `go test ./tests/e2e/ctl -rewrite` updates the recordings. After an update of etcd, the
// diff of the recordings shows how the output of its tools has changed.
//
// Commands that only read run with both tools, one after the other, on one etcd cluster, and then with etcdctl on an
// Upkeep cluster. Values that always differ are masked (mask_test.go): durations, log lines, lease IDs, the name of the
// program, and file sizes.
//
// The package fails if a command or flag in the help of etcdctl or etcdutl is missing in upkeepctl, or is not used by
// any test here (cover_test.go).
package ctl
