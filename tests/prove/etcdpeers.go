package main

// etcdPeerMutations break the communication between members of etcd and of Upkeep.
func etcdPeerMutations() []mutation {
	return []mutation{{
		what:    "etcd members: an update of a member's peer URLs closes its streams",
		excuse:  needsOthers,
		file:    "raftnode/transport/transport.go",
		old:     "known.etcd.SetURLs(known.route.urls())",
		mutated: "known.etcd.Close()",
		tests:   []suite{{"raftnode/transport", "TestEtcdKeepsStreamsWhenItsURLsChange"}},
	}, {
		what:    "etcd members: a keep-alive returns an error if a leader of etcd does not know the lease",
		file:    "raftnode/etcdpeer/calls.go",
		old:     "func isNoLease(err error) bool { return ",
		mutated: "func isNoLease(err error) bool { return false && ",
		tests:   []suite{{"raftnode/etcdpeer", "TestCalls"}},
	}, {
		what:    "etcd members: they create other tokens than members of Upkeep",
		file:    "server/auth/token.go",
		old:     "strconv.FormatUint(index-1, 10)",
		mutated: "strconv.FormatUint(index, 10)",
		tests:   []suite{{"server/auth", "TestSimpleTokensLive"}},
	}, {
		what:    "etcd members: a leader of Upkeep never completes a downgrade of etcd",
		excuse:  needsOthers,
		file:    "server/membership/cluster_version.go",
		old:     "return known && len(etcds) > 0",
		mutated: "return false && len(etcds) > 0",
		tests:   []suite{{"server/membership", "TestIsDowngraded"}},
	}, {
		what:    "etcd members: a member of Upkeep keeps a leader of etcd from completing a downgrade",
		file:    "server/internal/endpoints/health.go",
		old:     "		v.Server = job.TargetVersion",
		mutated: "",
		tests:   []suite{{"server/internal/endpoints", "TestVersionForPeers"}},
	}}
}
