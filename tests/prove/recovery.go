package main

// recoveryMutations break the code for members that have moved to another address, have lost their database, or can no
// longer write log output because the process that reads it has ended.
func recoveryMutations() []mutation {
	return []mutation{{
		what:    "recovery: a member with a new address gets no answer until the member list has that address",
		file:    "raftnode/transport/service.go",
		old:     "metadata.ValueFromIncomingContext(ctx, peerURLsKey)",
		mutated: "nil",
		tests:   []suite{{"raftnode/transport", "TestAnswersSenderWhoseURLsTheMemberListLacks"}},
	}, {
		what:    "recovery: the log of a restored member is treated as all of its data",
		file:    "raftnode/wal/recover.go",
		old:     "if c.restored > upTo {",
		mutated: "if false {",
		tests:   []suite{{"tests/cluster", "TestLogOfRestoredMemberIsNoDatabase"}},
	}, {
		what:    "recovery: a database whose records cannot be loaded is not rebuilt from the log",
		file:    "server/internal/startup/startup.go",
		old:     "err = s.open(ctx, damage.Reason)",
		mutated: "",
		tests:   []suite{{"server/boot", "TestLoneMemberRebuildsDamagedDatabase"}},
	}, {
		what:    "recovery: the members of a cluster of etcd 3.4 are taken from its database",
		excuse:  needsOthers,
		file:    "server/boot/etcd34.go",
		old:     "members.load(start)",
		mutated: "",
		tests:   []suite{{"server/boot", "TestStartFromEtcd34"}},
	}, {
		what:    "recovery: passwords in the log of etcd 3.4 are not stored",
		file:    "server/auth/users.go",
		old:     "return bcrypt.GenerateFromPassword([]byte(plain)[:min(len(plain), maxPasswordBytes)], s.cfg.BcryptCost)",
		mutated: "return bcrypt.GenerateFromPassword(nil, s.cfg.BcryptCost)",
		tests:   []suite{{"server/boot", "TestUsersAndLearnersOfEtcd34"}},
	}, {
		what:    "recovery: a member joins others that run etcd 3.4",
		excuse:  needsOthers,
		file:    "server/boot/boot.go",
		old:     "if err := b.refuseOldPeers(ctx, b.old.members.Members()); err != nil {",
		mutated: "if err := error(nil); err != nil {",
		tests:   []suite{{"server/boot", "TestEtcd34MustBeStopped"}},
	}, {
		what:    "recovery: a single member that moves loses its last committed entries",
		file:    "server/boot/forced.go",
		old:     "for len(rest) > 0 && !raftnode.ChangesMembership(rest[0]) {",
		mutated: "for len(rest) > 0 && raftnode.ChangesMembership(rest[0]) {",
		tests:   []suite{{"tests/cluster", "TestLoneMemberMoves"}},
	}, {
		what:    "recovery: a member ends when the process that reads its log output exits",
		file:    "server/config/pipes.go",
		old:     "signal.Ignore(syscall.SIGPIPE)",
		mutated: "_, _ = signal.Ignore, syscall.SIGPIPE",
		tests:   []suite{{"server/config", "TestLogReaderExits"}},
	}}
}
