package main

// accessMutations let users, peers or web pages keep or gain access that nobody meant them to have.
func accessMutations() []mutation {
	return []mutation{{
		what:    "access: every address belongs to the cluster",
		pkg:     "server/cluster/perimeter",
		old:     "return g.own.has(ip) || g.dialback.confirms(call, ip)",
		mutated: "return ip.IsValid() || g.dialback.confirms(call, ip)",
		tests:   []suite{{"server/cluster/perimeter", "TestOwnMachines"}},
	}, {
		what:    "access: a page whose name leads to the member counts as its own",
		pkg:     "server/api/httpapi",
		old:     "return !reads && c.mayBeRebound(r)",
		mutated: "return !reads && false",
		tests:   []suite{{"server/api/httpapi", "TestOwnPages"}},
	}, {
		what:    "access: a watcher outlives the password of its user",
		pkg:     "server/state/auth",
		old:     "old != nil && bytes.Equal(old.Password, record.Password)",
		mutated: "old != nil && bytes.Equal(nil, nil)",
		tests:   []suite{{"server/state/auth", "TestStillReadsFollowsTheUserAndNotTheName"}},
	}, {
		what:    "access: a snapshot has the deleted values in its free pages",
		pkg:     "backend",
		old:     "return eraser.Erase(p, offset)",
		mutated: "return eraser.Erase(nil, offset)",
		tests:   []suite{{"backend", "TestSnapshotLacksDeletedValues"}},
	}, {
		what:    "TLS: a trusted CA file alone does not require client certificates",
		pkg:     "server/config/tlsconfig",
		old:     `(s.ClientCertAuth || s.TrustedCAFile != "") && !s.SelfSigned()`,
		mutated: "s.ClientCertAuth && !s.SelfSigned()",
		tests:   []suite{{"server/config/tlsconfig", "TestWhoMayConnect"}},
	}, {
		what:    "TLS: revoked certificates are accepted",
		pkg:     "server/config/tlsconfig",
		old:     "lists.check(state.PeerCertificates)",
		mutated: "lists.check(nil)",
		tests:   []suite{{"server/config/tlsconfig", "TestWhoMayConnect"}},
	}, {
		what:    "TLS: connections to an https peer URL are not encrypted",
		excuse:  needsOthers,
		pkg:     "raftnode/transport",
		old:     "if err != nil || !isSecure(address) {",
		mutated: "if err == nil || !isSecure(address) {",
		tests:   []suite{{"raftnode/transport", "TestSecureURLsNeedTheirHandshake"}},
	}, {
		what:    "auth: only the start of a range is checked",
		pkg:     "server/state/auth",
		old:     "return bytes.Compare(end, key) <= 0 || compareEnds(end, found.end) <= 0",
		mutated: "return true",
		tests:   []suite{{"server/state/auth", "TestScripts|TestCoverage"}},
	}, {
		what:    "auth: a request with an old auth revision is accepted",
		pkg:     "server/state/auth",
		old:     "case id.Revision < now.revision:",
		mutated: "case false:",
		tests:   []suite{{"server/state/apply", "TestScripts"}, {"server/state/auth", "TestScripts"}},
	}, {
		what:    "auth: tokens stay valid after a password change",
		pkg:     "server/state/auth",
		old:     "\ts.simple.drop(b, func(t *simpleToken) bool { return t.username == r.Name })\n",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestTokensAtEveryMember"}},
	}, {
		what:    "auth: a token may be signed with any method",
		pkg:     "server/state/auth",
		old:     "jwt.WithValidMethods([]string{s.method.Alg()}), ",
		mutated: "",
		tests:   []suite{{"server/state/auth", "TestSimpleTokensLive|TestTokenOfAnotherMember|TestForgedTokens"}},
	}, {
		what:    "auth: comparisons reveal keys without read permission",
		pkg:     "server/state/apply",
		old:     "\t\tif err := p.CheckRead(id, c.Key, c.RangeEnd); err != nil {\n\t\t\treturn err\n\t\t}\n",
		mutated: "\t\t_ = c\n",
		tests:   []suite{{"server/state/apply", "TestScripts"}, {"server/api/rpc", "TestReadsAreChecked"}},
	}, {
		what:    "auth: nested transactions are not checked",
		pkg:     "server/state/apply",
		old:     "\t\t\t\terr = authorizeTxn(p, id, op.RequestTxn, put)\n",
		mutated: "",
		tests:   []suite{{"server/state/apply", "TestScripts"}},
	}, {
		what:    "auth: a lease can be revoked without permission for its keys",
		pkg:     "server/state/apply",
		old:     "\t\treturn m.authorizeLease(id, r.LeaseRevoke.ID)\n",
		mutated: "\t\treturn nil\n",
		tests:   []suite{{"server/state/apply", "TestScripts"}, {"tests/cluster", "TestLeasesOfUsers"}},
	}, {
		what:    "auth: an answer is sent although users changed meanwhile",
		pkg:     "server/api/rpc",
		old:     "\t\terr = who.fresh()\n",
		mutated: "",
		tests:   []suite{{"server/api/rpc", "TestUsersChangeDuringRead"}},
	}, {
		what:    "auth: a password is not checked again after a concurrent change",
		pkg:     "server/api/rpc",
		old:     "if done.Identity.Revision != checked {",
		mutated: "if false && checked == 0 {",
		tests:   []suite{{"server/api/rpc", "TestAuthenticateAgain"}},
	}, {
		what:    "auth: the gateway's certificate is used as its client's certificate",
		pkg:     "server/api/rpc",
		old:     "ClientCertAuth && !throughGateway(ctx)",
		mutated: "ClientCertAuth",
		tests:   []suite{{"server/api/rpc", "TestCertificateUsers"}},
	}, {
		what:    "access: an empty list item in the users file grants all keys",
		pkg:     "server/state/usersfile",
		old:     "if item.Kind != textfile.Scalar {",
		mutated: "if item.Kind > textfile.Scalar {",
		tests:   []suite{{"server/state/usersfile", "TestMistakes"}},
	}, {
		what:    "access: a lowered permission stays next to the new one",
		pkg:     "server/api/rpc",
		old:     "|| s.Like.KeepsOldPermission() ||",
		mutated: "|| true ||",
		tests:   []suite{{"tests/cluster", "TestLoweredPermission"}},
	}, {
		what:    "access: a watcher gets events between a revocation and its cancellation",
		pkg:     "mvcc/watch",
		old:     "if e.w.denied() {",
		mutated: "if false {",
		tests:   []suite{{"mvcc/watch", "TestDeniedWatcher"}},
	}, {
		what:    "console: it answers requests of other web pages",
		pkg:     "harness/control",
		old:     `origin != "http://"+r.Host {`,
		mutated: `origin == "null" {`,
		tests:   []suite{{"harness/control", "TestOnlyLocal"}},
	}, {
		what:    "console: the token is optional",
		pkg:     "harness/control",
		old:     "[]byte(c.Token)) != 1 {",
		mutated: `[]byte(c.Token)) != 1 && r.Header.Get(TokenHeader) != "" {`,
		tests:   []suite{{"harness/control", "TestToken"}},
	}, {
		what:    "users file: a member with an old copy brings the old password back",
		pkg:     "server/state/usersfile",
		old:     "if found && successor > marked {",
		mutated: "if found && successor > marked && false {",
		tests:   []suite{{"tests/cluster", "TestOldUsersFile"}},
	}, {
		what:    "users file: a start brings back a password that a client has changed",
		pkg:     "server/state/usersfile",
		old:     "if lacksRoot || !readHistory(k.Auth).hasUsed(v) {",
		mutated: "if lacksRoot || !readHistory(k.Auth).hasUsed(v) || true {",
		tests:   []suite{{"tests/cluster", "TestUsersFileDoesNotBringBackALeakedPassword"}},
	}}
}
