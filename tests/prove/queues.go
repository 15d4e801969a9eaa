package main

// queueMutations give the same lock to two callers, or to none. The last two break downgrades and the check of client
// certificates.
func queueMutations() []mutation {
	tests := []suite{{"tests/cluster", "TestLockIsHeldInOrder|TestLockOfThoseWhoAreGone|TestElection|TestQueuesOfUsers"}}
	return []mutation{{
		what:    "locks: a caller does not wait for earlier ones",
		file:    "server/rpc/queue.go",
		old:     "if len(earlier) == 0 {",
		mutated: "if len(earlier) >= 0 {",
		tests:   tests,
	}, {
		what:    "locks: a caller that cancels stays in the queue",
		file:    "server/rpc/queue.go",
		old:     "context.WithoutCancel(ctx), leaveTimeout",
		mutated: "ctx, leaveTimeout",
		tests:   tests,
	}, {
		what:    "locks: a caller whose lease has expired still acquires the lock",
		file:    "server/rpc/queue.go",
		old:     "if len(mine) == 0 || mine[0].CreateRevision != p.rev {",
		mutated: "if len(mine) == 0 && p.rev < 0 {",
		tests:   tests,
	}, {
		what:    "downgrade: the cluster version does not change",
		excuse:  needsOthers,
		file:    "server/membership/cluster_version.go",
		old:     "case downgrading && member.OlderVersion(target, version):",
		mutated: "case false:",
		tests:   []suite{{"tests/cluster", "TestDowngrade"}},
	}, {
		what:    "certificates: a client certificate without a common name is ignored",
		file:    "server/rpc/access.go",
		old:     "return chain[0].Subject.CommonName, true",
		mutated: `return chain[0].Subject.CommonName, chain[0].Subject.CommonName != ""`,
		tests:   []suite{{"server/rpc", "TestCertificateUsers"}},
	}}
}
