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
	}}
}
