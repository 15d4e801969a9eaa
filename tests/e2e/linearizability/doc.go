// Package linearizability runs clients against three processes of Upkeep or etcd, under faults and maintenance, and
// checks their history with tests/support/linearizability.
//
// Full and slow disks need a tmpfs, which only root may mount, and a seccomp filter. Without them, the test says so and
// uses other faults. Network partitions are made by a proxy, harness/links, and not with network namespaces.
//
// Members measure time with the monotonic clock, which a test cannot change. Pausing a process is the closest
// substitute. Of the random tests, only tests/simulation changes the wall clock, on which compaction and maintenance
// depend.
package linearizability
