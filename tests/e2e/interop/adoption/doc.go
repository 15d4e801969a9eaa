// Package adoption starts Upkeep with the data directories of real etcd servers, and etcd with those of Upkeep.
//
// # A worked example
//
// Three members of etcd 3.5 are killed during writes. Their directories are copied, and etcd itself reports the
// contents of the copies:
//
//	before := stateOf(t, c) // users, leases, alarms, members, HashKV at every revision
//	for _, m := range c.Members {
//		m.Replace(upkeep, m.DataDir)
//		m.Launch()
//	}
//	compare(t, before, stateOf(t, c), acknowledged)
//
// Writes at the end of the log that were never acknowledged are not compared. The next election decides which of them
// are committed.
//
// Tests with etcd 3.4 are skipped unless `make bin/peer/etcd-3.4` was run. Package server/cluster/boot has tests that
// always run; they use directories that TestRecordEtcd34 has recorded.
package adoption
