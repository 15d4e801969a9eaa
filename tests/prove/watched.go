package main

// watchedMutations break the metrics, log lines and alerts that operators watch.
func watchedMutations() []mutation {
	compared := suite{"tests/e2e/metrics", "TestCluster"}
	return []mutation{{
		what:    "metrics: a member is not among its own known peers",
		file:    "server/replica/observer.go",
		old:     "o.metrics.PeerKnown(m.ID, true)",
		mutated: "o.metrics.PeerKnown(m.ID+1, true)",
		tests:   []suite{compared, {"tests/cluster", "TestWhatOperatorsWatch"}},
	}, {
		what:    "metrics: maintenance counts as failed proposals",
		file:    "raftnode/propose.go",
		old:     "isOwn(req) || n.life.isStopping()",
		mutated: "n.life.isStopping()",
		tests:   []suite{compared, {"tests/cluster", "TestWhatOperatorsWatch"}},
	}, {
		what:    "logs: a slow read leaves no trace",
		file:    "server/rpc/slow.go",
		old:     "return log, log.Exceeds(took)",
		mutated: "return log, false",
		tests:   []suite{{"tests/e2e/metrics", "TestSlowRequests"}, {"tests/cluster", "TestWhatOperatorsWatch"}},
	}, {
		what:    "backups: the uploads of other programs are aborted",
		file:    "snapshot/backup/s3/delete.go",
		old:     "!backup.OwnsName(strings.TrimPrefix(upload.Key, o.Prefix)) || ",
		mutated: "",
		tests:   []suite{{"snapshot/backup/s3", "TestSweepAbortsOnlyOldUploadsOfBackups"}},
	}}
}
