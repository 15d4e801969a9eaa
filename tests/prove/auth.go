package main

// authMutations let users do things without permission.
func authMutations() []mutation {
	rpcReads := []suite{{"server/rpc", "TestReadsAreChecked"}}
	applied := []suite{{"server/apply", "TestScripts"}}
	rules := []suite{{"server/auth", "TestScripts|TestCoverage"}}
	tokens := []suite{{"server/auth", "TestSimpleTokensLive|TestTokenOfAnotherMember|TestForgedTokens"}}
	return []mutation{{
		what:    "auth: only the start of a range is checked",
		file:    "server/auth/permission.go",
		old:     "return bytes.Compare(end, key) <= 0 || compareEnds(end, found.end) <= 0",
		mutated: "return true",
		tests:   rules,
	}, {
		what:    "auth: adjacent ranges are not merged",
		file:    "server/auth/permission.go",
		old:     "bytes.Compare(end, begin) >= 0 }",
		mutated: "bytes.Compare(end, begin) > 0 }",
		tests:   rules,
	}, {
		what:    "auth: a request with an old auth revision is accepted",
		file:    "server/auth/check.go",
		old:     "case id.Revision < now.revision:",
		mutated: "case false:",
		tests:   append(applied, suite{"server/auth", "TestScripts"}),
	}, {
		what:    "auth: users keep the old permissions of a changed role",
		file:    "server/auth/roles.go",
		old:     "			next.users[username] = newUser(u.User)\n",
		mutated: "			next.users[username] = u\n",
		tests:   rules,
	}, {
		what:    "auth: tokens stay valid after a password change",
		file:    "server/auth/users.go",
		old:     "	s.simple.drop(b, func(t *simpleToken) bool { return t.username == r.Name })\n",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestTokensAtEveryMember"}},
	}, {
		what:    "auth: an idle token stays valid until the next cleanup",
		file:    "server/auth/token.go",
		old:     "if now-token.lastUse.Load() >= int64(t.ttl) {",
		mutated: "if false {",
		tests:   tokens,
	}, {
		what:    "auth: a member refuses a token whose log entry it has not applied yet",
		file:    "server/auth/token.go",
		old:     "if !ok && s.issuedLater(token) {",
		mutated: "if false {",
		tests:   tokens,
	}, {
		what:    "auth: a token may be signed with any method",
		file:    "server/auth/jwt.go",
		old:     "jwt.WithValidMethods([]string{s.method.Alg()}), ",
		mutated: "",
		tests:   tokens,
	}, {
		known:   "etcd 14571",
		what:    "auth: a state transfer does not replace the users",
		file:    "server/apply/machine.go",
		old:     "	if err := m.Auth.Reload(view); err != nil {\n		return err\n	}\n",
		mutated: "",
		tests:   []suite{{"server/apply", "TestRestoreBringsUsers"}},
	}, {
		what:    "auth: comparisons reveal keys without read permission",
		file:    "server/apply/auth.go",
		old:     "		if err := p.CheckRead(id, c.Key, c.RangeEnd); err != nil {\n			return err\n		}\n",
		mutated: "		_ = c\n",
		tests:   append(applied, rpcReads...),
	}, {
		what:    "auth: nested transactions are not checked",
		file:    "server/apply/auth.go",
		old:     "				err = authorizeTxn(p, id, op.RequestTxn, put)\n",
		mutated: "",
		tests:   applied,
	}, {
		what:    "auth: a lease can be revoked without permission for its keys",
		file:    "server/apply/auth.go",
		old:     "		return m.authorizeLease(id, r.LeaseRevoke.ID)\n",
		mutated: "		return nil\n",
		tests:   append(applied, suite{"tests/cluster", "TestLeasesOfUsers"}),
	}, {
		what:    "auth: an answer is sent although users changed meanwhile",
		file:    "server/rpc/large.go",
		old:     "		err = who.fresh()\n",
		mutated: "",
		tests:   rpcReads,
	}, {
		what:    "auth: a password is not checked again after a concurrent change",
		file:    "server/rpc/auth.go",
		old:     "if done.Identity.Revision != checked {",
		mutated: "if false && checked == 0 {",
		tests:   []suite{{"server/rpc", "TestAuthenticateAgain"}},
	}, {
		what:    "auth: the gateway's certificate is used as its client's certificate",
		file:    "server/rpc/access.go",
		old:     "c.certificates && !throughGateway(ctx)",
		mutated: "c.certificates",
		tests:   []suite{{"server/rpc", "TestCertificateUsers"}},
	}, {
		what:    "auth: every user may read the hash of the database",
		file:    "server/rpc/maintenance.go",
		old:     "	if err := s.requireRoot(ctx); err != nil {\n		return nil, err\n	}\n	header := s",
		mutated: "	header := s",
		tests:   []suite{{"server/rpc", "TestEveryMethodChecksTheUser"}},
	}, {
		what:    "auth: the server revokes leases without a user name",
		file:    "server/proposal/log.go",
		old:     "root.Username != \"\" {",
		mutated: "false {",
		tests:   []suite{{"tests/cluster", "TestLeasesOfUsers"}},
	}, {
		what:    "auth: simple tokens end with a restart of the member",
		file:    "server/apply/administer.go",
		old:     "m.Auth.Keep(batch, token)",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestTokenLife|TestTokenOutlivesItsMember"}},
	}, {
		what:    "auth: a token that is used on one member expires on the others",
		file:    "server/internal/logins/logins.go",
		old:     "t.Auth.Renew(used)",
		mutated: "",
		tests:   []suite{{"tests/cluster", "TestTokenOutlivesItsMember"}},
	}, {
		what:    "auth: tokens in use expire elsewhere while the disk is full",
		file:    "server/auth/stored_tokens.go",
		old:     "s.backend.Background(ctx, ops)",
		mutated: "s.backend.Background(s.open, ops)",
		tests:   []suite{{"server/auth", "TestTokensOnAFullDisk"}},
	}, {
		what:    "auth: a token is valid again after etcd has changed the password",
		file:    "server/auth/stored_tokens.go",
		old:     "bytes.Equal(v[timeBytes:useBytes], seal(id, u))",
		mutated: "bytes.Equal(seal(id, u), seal(id, u))",
		tests:   []suite{{"server/auth", "TestRevokedTokensAfterRestart"}},
	}}
}
