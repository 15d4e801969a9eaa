package main

func installingMutations() []mutation {
	return []mutation{{
		what:    "packaging: a build from a checkout differs from a build from the archive",
		file:    "packaging/dist/stamp.go",
		old:     `, "$Format:%ct$", fmt.Sprint(s.at.Unix())`,
		mutated: `, "$Format:%cs$", fmt.Sprint(s.at.Unix())`,
		tests:   []suite{{"packaging/dist", "TestStampedAsArchived"}},
	}, {
		what:    "upkeep local: every connection between members waits until its owner is found",
		file:    "cmd/upkeep/links/links.go",
		old:     "if !n.faulty() {",
		mutated: "if false {",
		tests:   []suite{{"cmd/upkeep/links", "TestDialerIsLookedUpOnlyIfNeeded"}},
	}, {
		what:    "upkeep local: a connection between members waits for a slow search for its owner",
		file:    "cmd/upkeep/links/dialer.go",
		old:     "case <-time.After(lookup):",
		mutated: "case <-time.After(time.Hour):",
		tests:   []suite{{"cmd/upkeep/links", "TestSlowLookup"}},
	}, {
		what:    "upkeepctl: files that root restores for a service belong to root",
		file:    "backend/vfs/owner_unix.go",
		old:     "return root.Lchown(path, int(owner.Uid), int(owner.Gid))",
		mutated: "return nil",
		tests:   []suite{{"cmd/upkeepctl/command", "TestRootWritesForTheOwner"}},
	}}
}
