package main

// inspectLogMutations let a member show wrong facts about its log, revisions, watchers and leases.
func inspectLogMutations() []mutation {
	return []mutation{{
		what:    "inspect: every command of a batch is shown with the last revision of the batch",
		file:    "server/apply/revisions.go",
		old:     "revisions[c] = r.mu.base + int64(at) + 1",
		mutated: "revisions[c] = r.mu.base + int64(len(r.mu.made))",
		tests:   []suite{{"server/inspect", "TestLogNamesRevisions"}},
	}, {
		what:    "inspect: a put whose revision is unknown is shown as if it had created none",
		file:    "server/inspect/section.go",
		old:     `changingKinds = []string{"Put", `,
		mutated: `changingKinds = []string{`,
		tests:   []suite{{"server/inspect", "TestStoppedLog"}},
	}, {
		what:    "inspect: damaged parts of a log are left out without a message",
		file:    "server/inspect/stopped.go",
		old:     "resp.Damage = strings.Join(append(damage, found...), \"; \")",
		mutated: "_, _ = strings.Join(damage, \"\"), found",
		tests:   []suite{{"server/inspect", "TestDamagedLog"}},
	}, {
		what:    "inspect: a watcher whose client does not read is shown as live",
		file:    "mvcc/watch/positions.go",
		old:     "p.State = \"stalled\"",
		mutated: "p.State = \"live\"",
		tests:   []suite{{"mvcc/watch", "TestPositions"}},
	}, {
		what:    "inspect: a follower shows the remaining TTL of leases by its own clock",
		file:    "mvcc/lease/standing.go",
		old:     "	case l.primary:\n		return max(0, it.deadline.Sub(now))\n",
		mutated: "	case true:\n		return max(0, it.deadline.Sub(now))\n",
		tests:   []suite{{"mvcc/lease", "TestStanding"}, {"server/inspect", "TestLeases"}},
	}}
}
