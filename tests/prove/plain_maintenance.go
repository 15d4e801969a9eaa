package main

// plainMaintenanceMutations break the maintenance of clusters with members of etcd.
func plainMaintenanceMutations() []mutation {
	return []mutation{{
		what:    "mixed cluster: there is no maintenance",
		file:    "server/maintainer/plain_schedule.go",
		old:     "return p.IsLeader() && p.PlainLog() }",
		mutated: "return false }",
		tests:   []suite{{"tests/virtual/maintenance", "TestDefragmentationWithPlainLog"}},
	}, {
		what:    "mixed cluster: a member of etcd counts as healthy during its defragmentation",
		file:    "server/etcdmembers/caller.go",
		old:     "	_, err = pb.NewKVClient(conn).Range(",
		mutated: "	_, _ = pb.NewKVClient(conn).Range(",
		tests:   []suite{{"server/etcdmembers", "TestFigures"}},
	}}
}
