package main

// mixedMutations break clusters with members of etcd and of Upkeep.
func mixedMutations() []mutation {
	return []mutation{{
		what:    "mixed cluster: a member of etcd receives an entry that ends its process",
		file:    "raftnode/etcdpeer/link.go",
		old:     "	if !isPlain(m) {",
		mutated: "	if false {",
		tests:   []suite{{"raftnode/etcdpeer", "TestOwnEntriesAreHeldBack"}},
	}, {
		what:    "mixed cluster: the log gets entries that etcd does not understand",
		excuse:  needsOthers,
		file:    "server/member/cluster.go",
		old:     "len(c.mu.members) == 0 || c.countPlainLocked() > 0",
		mutated: "len(c.mu.members) == 0",
		tests:   []suite{{"server/member", "TestPlainLog"}},
	}, {
		what:    "mixed cluster: a forwarded batch gets into a plain log",
		excuse:  needsOthers,
		file:    "raftnode/plain.go",
		old:     "		if IsPlain(e) {",
		mutated: "		if true {",
		tests:   []suite{{"raftnode", "TestPlainEntries"}},
	}}
}
