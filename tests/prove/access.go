package main

// accessMutations let users, peers or web pages keep or gain access that nobody meant them to have.
func accessMutations() []mutation {
	return []mutation{{
		what:    "TLS: a trusted CA file alone does not require client certificates",
		pkg:     "server/tlsconfig",
		old:     `(s.ClientCertAuth || s.TrustedCAFile != "") && !s.SelfSigned()`,
		mutated: "s.ClientCertAuth && !s.SelfSigned()",
		tests:   []suite{{"server/tlsconfig", "TestWhoMayConnect"}},
	}, {
		what:    "TLS: revoked certificates are accepted",
		pkg:     "server/tlsconfig",
		old:     "lists.check(state.PeerCertificates)",
		mutated: "lists.check(nil)",
		tests:   []suite{{"server/tlsconfig", "TestWhoMayConnect"}},
	}, {
		what:    "TLS: the names in certificates are not checked",
		pkg:     "server/tlsconfig",
		old:     "\treturn errNotAllowed\n",
		mutated: "\treturn nil\n",
		tests:   []suite{{"server/tlsconfig", "TestWhoMayConnect"}},
	}, {
		what:    "TLS: a peer may connect from any address",
		pkg:     "server/tlsconfig",
		old:     "r.kind == Peer && !r.settings.SkipClientSANVerification &&",
		mutated: "r.kind == Peer && r.settings.SkipClientSANVerification &&",
		tests:   []suite{{"server/tlsconfig", "TestWhoMayConnect"}},
	}, {
		what:    "TLS: connections to an https peer URL are not encrypted",
		excuse:  needsOthers,
		pkg:     "raftnode/transport",
		old:     "if err != nil || !isSecure(address) {",
		mutated: "if err == nil || !isSecure(address) {",
		tests:   []suite{{"raftnode/transport", "TestSecureURLsNeedTheirHandshake"}},
	}, {
		what:    "auth: only the start of a range is checked",
		pkg:     "server/auth",
		old:     "return bytes.Compare(end, key) <= 0 || compareEnds(end, found.end) <= 0",
		mutated: "return true",
		tests:   []suite{{"server/auth", "TestScripts|TestCoverage"}},
	}, {
		what:    "auth: a request with an old auth revision is accepted",
		pkg:     "server/auth",
		old:     "case id.Revision < now.revision:",
		mutated: "case false:",
		tests:   []suite{{"server/apply", "TestScripts"}, {"server/auth", "TestScripts"}},
	}, {
		what:    "auth: users keep the old permissions of a changed role",
		pkg:     "server/auth",
		old:     "\t\t\tnext.users[username] = newUser(u.User)\n",
		mutated: "\t\t\tnext.users[username] = u\n",
		tests:   []suite{{"server/auth", "TestScripts|TestCoverage"}},
	}, {
		what:    "auth: tokens stay valid after a password change",
		pkg:     "server/auth",
		old:     "\ts.simple.drop(b, func(t *simpleToken) bool { return t.username == r.Name })\n",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestTokensAtEveryMember"}},
	}, {
		what:    "auth: a token may be signed with any method",
		pkg:     "server/auth",
		old:     "jwt.WithValidMethods([]string{s.method.Alg()}), ",
		mutated: "",
		tests:   []suite{{"server/auth", "TestSimpleTokensLive|TestTokenOfAnotherMember|TestForgedTokens"}},
	}, {
		what:    "auth: comparisons reveal keys without read permission",
		pkg:     "server/apply",
		old:     "\t\tif err := p.CheckRead(id, c.Key, c.RangeEnd); err != nil {\n\t\t\treturn err\n\t\t}\n",
		mutated: "\t\t_ = c\n",
		tests:   []suite{{"server/apply", "TestScripts"}, {"server/rpc", "TestReadsAreChecked"}},
	}, {
		what:    "auth: nested transactions are not checked",
		pkg:     "server/apply",
		old:     "\t\t\t\terr = authorizeTxn(p, id, op.RequestTxn, put)\n",
		mutated: "",
		tests:   []suite{{"server/apply", "TestScripts"}},
	}, {
		what:    "auth: a lease can be revoked without permission for its keys",
		pkg:     "server/apply",
		old:     "\t\treturn m.authorizeLease(id, r.LeaseRevoke.ID)\n",
		mutated: "\t\treturn nil\n",
		tests:   []suite{{"server/apply", "TestScripts"}, {"tests/cluster", "TestLeasesOfUsers"}},
	}, {
		what:    "auth: an answer is sent although users changed meanwhile",
		pkg:     "server/rpc",
		old:     "\t\terr = who.fresh()\n",
		mutated: "",
		tests:   []suite{{"server/rpc", "TestReadsAreChecked"}},
	}, {
		what:    "auth: a password is not checked again after a concurrent change",
		pkg:     "server/rpc",
		old:     "if done.Identity.Revision != checked {",
		mutated: "if false && checked == 0 {",
		tests:   []suite{{"server/rpc", "TestAuthenticateAgain"}},
	}, {
		what:    "auth: the gateway's certificate is used as its client's certificate",
		pkg:     "server/rpc",
		old:     "c.certificates && !throughGateway(ctx)",
		mutated: "c.certificates",
		tests:   []suite{{"server/rpc", "TestCertificateUsers"}},
	}, {
		what:    "auth: every user may read the hash of the database",
		pkg:     "server/rpc",
		old:     "\tif err := s.requireRoot(ctx); err != nil {\n\t\treturn nil, err\n\t}\n\theader := s",
		mutated: "\theader := s",
		tests:   []suite{{"server/rpc", "TestEveryMethodChecksTheUser"}},
	}, {
		what:    "access: an empty list item in the users file grants all keys",
		pkg:     "server/internal/usersfile",
		old:     "if item.Kind != textfile.Scalar {",
		mutated: "if item.Kind > textfile.Scalar {",
		tests:   []suite{{"server/internal/usersfile", "TestMistakes"}},
	}, {
		what:    "access: a lowered permission stays next to the new one",
		pkg:     "server/rpc",
		old:     "|| !ok ||",
		mutated: "|| ok ||",
		tests:   []suite{{"tests/cluster", "TestLoweredPermission"}},
	}, {
		what:    "access: a watcher gets events between a revocation and its cancellation",
		pkg:     "mvcc/watch",
		old:     "if e.w.denied() {",
		mutated: "if false {",
		tests:   []suite{{"mvcc/watch", "TestDeniedWatcher"}},
	}, {
		what:    "access: the observer of an election gets values after a revocation",
		pkg:     "server/rpc",
		old:     "StartRev: startRev, Allowed: allowed}",
		mutated: "StartRev: startRev}",
		tests:   []suite{{"tests/cluster", "TestRevocationEndsElectionsAndLocks"}},
	}, {
		what:    "console: it answers to any host name that resolves to this machine",
		pkg:     "internal/harness/control",
		old:     "if !isLoopback(r.Host) {",
		mutated: `if r.Host == "" {`,
		tests:   []suite{{"internal/harness/control", "TestOnlyLocal"}},
	}, {
		what:    "console: it answers requests of other web pages",
		pkg:     "internal/harness/control",
		old:     `origin != "http://"+r.Host {`,
		mutated: `origin == "null" {`,
		tests:   []suite{{"internal/harness/control", "TestOnlyLocal"}},
	}, {
		what:    "console: the token is optional",
		pkg:     "internal/harness/control",
		old:     "[]byte(c.Token)) != 1 {",
		mutated: `[]byte(c.Token)) != 1 && r.Header.Get(TokenHeader) != "" {`,
		tests:   []suite{{"internal/harness/control", "TestToken"}},
	}, {
		what:    "users file: a member with an old copy brings the old password back",
		pkg:     "server/internal/usersfile",
		old:     "if found && successor > marked {",
		mutated: "if found && successor > marked && false {",
		tests:   []suite{{"tests/cluster", "TestOldUsersFile"}},
	}, {
		what:    "users file: a user that was removed from the file stays",
		pkg:     "server/internal/usersfile",
		old:     "errs = append(errs, k.deleteOthers(ctx, users))",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestUsersFile"}},
	}}
}
