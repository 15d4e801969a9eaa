// Package linearizability runs clients against three processes of Upkeep or etcd, under faults and maintenance, and
// checks their history with tests/linearizability.
package linearizability
