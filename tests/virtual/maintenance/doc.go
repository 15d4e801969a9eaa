// Package maintenance tests the behavior of maintenance with scripts that also serve as its description. Each file in
// testdata covers one subject. It contains explanations, the commands of an operator, and their expected output:
//
//	# Compaction deletes only old revisions that were overwritten or deleted.
//
//	compact 4
//	----
//	compacted
//
//	get k rev=3
//	----
//	error: etcdserver: mvcc: required revision has been compacted
//
// Every script runs on a cluster in virtual time (TestUpkeep) and on real etcd processes (TestEtcd). The output must be
// the same. If it differs on purpose, the command has the option `differs`, the next line gives the reason, and both
// outputs are listed:
//
//	put k v on=m0 differs
//	etcd renews the alarm at once, because ...
//	----
//	upkeep: revision 7
//	etcd: error: etcdserver: mvcc: database space exceeded
//
// These options work with every command:
//
//   - `upkeep-only`, on the first command of a script, skips the script for etcd. The next line gives the reason.
//   - `eventually` repeats a command until its output is the expected one.
//   - `any-revision` replaces revisions in the output by a question mark, for revisions that depend on timing.
//
// To update the expected output, run `go test ./tests/virtual/maintenance -run TestUpkeep -rewrite`. With TestEtcd, this only
// updates the lines for etcd.
//
// The table in commands_test.go lists the commands with their arguments. An invalid command fails the test with its
// line and the correct usage.
package maintenance
