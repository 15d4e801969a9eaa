//go:build suites

package suites

// differences lists the tests that fail because Upkeep differs from etcd on purpose, with the reason. A name has the form SUITE/TEST, and includes
// all subtests. A listed test that passes is an error, so that the list cannot hide a later regression.
var differences = map[string]string{
	"common/TestAuthority": "it searches the server's log for the headers that Go's HTTP/2 server prints with GODEBUG=http2debug=2",

	"e2e/TestBreakConsistentIndexNewerThanSnapshot": "it expects a member with an old database to fail; " +
		"Upkeep applies the log again",
	"e2e/TestCurlV3MaintenanceDefragment": "it expects an empty response; Upkeep reports the sizes and the duration",

	"e2e/TestForceNewCluster_BackendConsistentIndexAheadOfWAL": "Upkeep refuses the directory, too, in other words",

	"e2e/TestSnapshotCatchupEntriesFlag": "it searches the log for the value of the flag, as JSON on a terminal",
}

// timed lists the tests whose result depends on timing, with the reason. They may pass or fail.
var timed = map[string]string{
	"e2e/TestPeriodicCheckDetectsCorruption": "it expects the alarm after 1.1 s; " +
		"Upkeep first repeats the comparison for up to 2 s",
	"e2e/TestEtcdHealthyWithTinySnapshotCatchupEntries": "it starts etcdctl 1000 times within 30 s",
}
