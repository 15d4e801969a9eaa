package main

// likeMutations make --like=etcd kinder than etcd.
func likeMutations() []mutation {
	const dir = "server/internal/like/"
	return []mutation{{
		what:    "like etcd: reads are served during a defragmentation",
		file:    dir + "defrag.go",
		old:     "\tb.lifted.Store(&lifted)\n",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestLikeEtcdDefragBlocks"}},
	}, {
		what:    "like etcd: a stored put never fails with NOSPACE",
		file:    dir + "writes.go",
		old:     "quota.Cost(req) > 0 && p.full() {",
		mutated: "quota.Cost(req) < 0 && p.full() {",
		tests:   []suite{{"tests/cluster", "TestLikeEtcdStoresRefusedPuts"}},
	}, {
		what:    "like etcd: writes are repeated with the next leader",
		file:    dir + "leader.go",
		old:     "onceKey{}) != nil",
		mutated: "onceKey{}) == false",
		tests:   []suite{{"tests/cluster", "TestLikeEtcdTransferLosesWrites"}},
	}, {
		what:    "like etcd: a new watcher catches up at once",
		file:    dir + "late.go",
		old:     "s.ctx, config.LikeCatchUpDelay",
		mutated: "s.ctx, 0*config.LikeCatchUpDelay",
		tests:   []suite{{"tests/cluster", "TestLikeEtcdWatchersCatchUpLate"}},
	}, {
		what:    "the quota does not count the pages of pending writes",
		excuse:  onlyCosts,
		file:    "backend/room.go",
		old:     "b.pipeline.hurry()",
		mutated: "_ = b.pipeline.hurry",
		tests:   []suite{{"tests/cluster", "TestQuotaHoldsWithoutTime"}},
	}}
}
