package main

// stallMutations break the protections against requests that stall or end a member.
func stallMutations() []mutation {
	const server = "server/internal/grpcserver"
	return []mutation{{
		what:    "stalls: a read that waits for an online restore stops virtual time",
		file:    "mvcc/gate.go",
		old:     "\t\t<-*unlocked\n",
		mutated: "",
		tests:   []suite{{"mvcc", "TestTimePassesWhileAReaderWaits"}},
	}, {
		what:    "stalls: a transaction of any depth is decoded",
		file:    "server/rpc/codec.go",
		old:     "c.limits.Check(data, r);",
		mutated: "c.limits.Check(nil, r);",
		tests:   []suite{{"server/rpc", "TestShapeIsCheckedBeforeDecoding"}},
	}, {
		what:    "stalls: a waiting request blocks its connection in a proxy",
		file:    "server/internal/intake/intake.go",
		old:     "r.refuse(errBlocking)",
		mutated: "",
		tests:   []suite{{server, "TestSilentRequests"}, {"server/gateway", "TestWaitingBodyDoesNotBlockTheConnection"}},
	}, {
		what:    "stalls: a slow link is mistaken for a blocked proxy",
		file:    "server/internal/intake/intake.go",
		old:     "r.connection.busy.Store(true)",
		mutated: "",
		tests:   []suite{{server, "TestRequestsTakeTurnsOnSlowLink"}},
	}, {
		what:    "stalls: the windows remain wide while requests wait for memory",
		file:    server + "/wide.go",
		old:     "early > limit/2",
		mutated: "false",
		tests:   []suite{{server, "TestWideWindows"}},
	}, {
		what:    "stalls: the early bytes of many connections have no limit",
		file:    server + "/wide.go",
		old:     "early > limit && !k.out.headerSent",
		mutated: "false",
		tests:   []suite{{server, "TestWideWindowsOfManyConnections"}},
	}, {
		what:    "stalls: the windows of HAProxy become narrow",
		file:    server + "/wide.go",
		old:     "!w.always && ",
		mutated: "",
		tests:   []suite{{server, "TestWindowsOfProxyStayWide"}},
	}, {
		what:    "stalls: other traffic hides a stalled request",
		file:    "server/internal/intake/intake.go",
		old:     "r.excused < excusable",
		mutated: "excusable > 0",
		tests:   []suite{{server, "TestStalledRequestAmongSteadyRequests"}},
	}, {
		what:    "stalls: a compressed copy needs no memory",
		file:    server + "/compress.go",
		old:     "if s.cfg.Spare == nil {",
		mutated: "if true {",
		tests:   []suite{{server, "TestCompressionNeedsMemory"}},
	}, {
		what:    "stalls: an idle stream keeps its last messages",
		file:    server + "/send.go",
		old:     "cap(out.queue) > len(out.firstQueue)",
		mutated: "false",
		tests:   []suite{{server, "TestIdleStreamKeepsNoMessage"}},
	}}
}
