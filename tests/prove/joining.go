package main

// joiningMutations break clusters that form by themselves, and what they need on Kubernetes.
func joiningMutations() []mutation {
	return []mutation{{
		what:    "joining: machines that have lost their data found a cluster beside a member that is not in their list",
		file:    "server/internal/joining/strangers.go",
		old:     "m.Settings.ElectionTimeout/2",
		mutated: "checkInterval",
		tests:   []suite{{"tests/cluster", "TestListedMachinesJoinTheSurvivor"}},
	}, {
		what:    "joining: two members that are not in the list, and have moved, never find each other",
		file:    "server/internal/joining/member.go",
		old:     "a.Members = m.introduce(from)",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestUnlistedMembersMove"}},
	}, {
		what:    "joining: a member that is removed during a long rebuild stops instead of joining again",
		file:    "server/boot/rebuild.go",
		old:     "(r.learnMembers(ctx, contacts)); ok {",
		mutated: "(err); ok {",
		also:    [][2]string{{"err\n\t}\n\tr.transport.Await", "errors.New(err.Error())\n\t}\n\tr.transport.Await"}},
		tests:   []suite{{"tests/simulation", "TestRemovedDuringRebuild"}},
	}, {
		what:    "joining: every machine restores --found-from, as a cluster of its own",
		file:    "server/boot/newcomer.go",
		old:     "first := slices.MinFunc(set, func(a, b founding.Founder) int { return slices.Compare(a.PeerURLs, b.PeerURLs) })",
		mutated: "first := set.Find(n.machine.ID())",
		tests:   []suite{{"tests/cluster", "TestFoundFromSnapshot"}},
	}, {
		what:    "joining: a machine that does not answer counts as one without data",
		file:    "server/internal/founding/decide.go",
		old:     "d.Missing = append(d.Missing, a.Entry)",
		mutated: "",
		tests:   []suite{{"server/internal/founding", "Test.*"}},
	}, {
		what:    "joining: machines that have set their data aside found an empty cluster",
		file:    "server/boot/newcomer.go",
		old:     "cmp.Or(n.dir.checkNothingAside(), n.ready(ctx))",
		mutated: "cmp.Or(n.ready(ctx))",
		tests:   []suite{{"tests/cluster", "TestNoFoundingBesideOldData"}},
	}, {
		what:    "joining: --force-new-cluster-on removes the other members at every start",
		file:    "server/internal/lineage/forcing.go",
		old:     "case f.HalfEmpty && !f.Unheard:",
		mutated: "case true:",
		tests:   []suite{{"tests/virtual/identity", "TestForcedOnlyAfterLossOfVoters"}},
	}, {
		what:    "joining: a voter is removed although another one has just lost power",
		file:    "raftnode/transport/transport.go",
		old:     "p.ping(ctx) == nil",
		mutated: "ctx != nil",
		tests:   []suite{{"tests/cluster", "TestRemovalRightAfterSilentLoss"}},
	}, {
		what:    "joining: all pods leave the cluster when their StatefulSet is switched off",
		file:    "server/internal/statefulset/statefulset.go",
		old:     " || n < replicas || replicas == 0",
		mutated: " || n < replicas",
		tests:   []suite{{"server/internal/statefulset", "TestSurplusAndVoters"}},
	}, {
		what:    "joining: the planner removes a pod that stays when the StatefulSet shrinks",
		file:    "server/internal/statefulset/statefulset.go",
		old:     "(!isPod || n >= replicas)",
		mutated: "(!isPod || n < 0*replicas)",
		tests:   []suite{{"server/internal/statefulset", "TestSurplusAndVoters"}},
	}, {
		what:    "users file: a member with an old copy brings the old password back",
		file:    "server/internal/usersfile/history.go",
		old:     "if found && successor > marked {",
		mutated: "if found && successor > marked && false {",
		tests:   []suite{{"tests/cluster", "TestOldUsersFile"}},
	}, {
		what:    "users file: a file that is changed back while its member is stopped counts as outdated",
		file:    "server/internal/usersfile/keeper.go",
		old:     "mark := k.readMark()",
		mutated: `mark := ""`,
		tests:   []suite{{"tests/cluster", "TestUsersFileIsChangedBack"}},
	}, {
		what:    "users file: a copy from before the history counts as new",
		file:    "server/internal/usersfile/keeper.go",
		old:     `if *mark == "" && k.Restarted {`,
		mutated: "if false {",
		tests:   []suite{{"tests/cluster", "TestUsersFileIsOlderThanTheHistory"}},
	}, {
		what:    "users file: a typo keeps a restarted member from serving",
		file:    "server/internal/usersfile/keeper.go",
		old:     "unusable && k.Restarted",
		mutated: "unusable && false",
		tests:   []suite{{"tests/cluster", "TestFirstUsersFileHasATypo"}},
	}, {
		what:    "users file: a version that was applied in part stays when the previous one returns",
		file:    "server/internal/usersfile/keeper.go",
		old:     "handled, err = nil, k.apply(ctx, users, &mark)",
		mutated: "err = k.apply(ctx, users, &mark)",
		tests:   []suite{{"tests/cluster", "TestUsersFileIsReverted"}},
	}, {
		what:    "users file: a user that was removed from the file stays",
		file:    "server/internal/usersfile/keeper.go",
		old:     "errs = append(errs, k.deleteOthers(ctx, users))",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestUsersFile"}},
	}}
}
