// Package metrics compares the metrics of Upkeep and of etcd after the same work. A table in docs/metrics.md lists all
// differences with their reasons. The test fails if the table is not exactly right.
//
// Three members of each program, with --metrics=extensive, get puts, reads, transactions, watches, leases, a compaction,
// defragmentations, a snapshot, users, a learner, and a state transfer. Every metric that has counted something in etcd
// must have counted something in Upkeep.
package metrics
