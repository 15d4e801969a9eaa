package main

// grpcServerMutations break the server that speaks gRPC with clients.
func grpcServerMutations() []mutation {
	const pkg = "server/internal/grpcserver"
	const dir = pkg + "/"
	return []mutation{{
		what:    "gRPC server: every ping that measures a connection is answered at once",
		file:    dir + "pings.go",
		old:     "if f.Data == measuringPing && !p.held &&",
		mutated: "if false &&",
		tests:   []suite{{pkg, "TestMeasuringPingsWait"}},
	}, {
		what:    "gRPC server: a client may ping as often as it likes",
		file:    dir + "pings.go",
		old:     "\t\tp.early++\n",
		mutated: "",
		tests:   []suite{{pkg, "TestEarlyPings"}},
	}, {
		what:    "gRPC server: an idle connection keeps a large buffer",
		file:    dir + "read.go",
		old:     "\tif in.filled {",
		mutated: "\tif in.filled || in.large != nil {",
		tests:   []suite{{pkg, "TestReadBuffers"}},
	}, {
		what:    "gRPC server: clients may send large requests without free memory",
		file:    dir + "receive.go",
		old:     "if c.requests != nil {",
		mutated: "if false {",
		tests:   []suite{{pkg, "TestLargeRequestsWait"}},
	}, {
		what:    "gRPC server: a stream keeps the memory of its last message",
		file:    dir + "receive.go",
		old:     "\t\tdefer s.releaseMemory() // the stream may last for days\n",
		mutated: "",
		tests:   []suite{{pkg, "TestStreamsReturnMemory"}},
	}, {
		what:    "gRPC server: a call gets the metadata of the previous one",
		file:    dir + "request.go",
		old:     "slices.Equal(fields, r.previous)",
		mutated: "len(fields) == len(r.previous)",
		tests:   []suite{{pkg, "TestMetadataAndStatus"}},
	}, {
		what:    "gRPC server: headers may go on forever",
		file:    dir + "request.go",
		old:     "len(block)+frames*frameHeaderBytes > ",
		mutated: "len(block) > ",
		tests:   []suite{{pkg, "TestInvalidInput"}},
	}, {
		what:    "gRPC server: a response ignores the window of the connection",
		file:    dir + "write.go",
		old:     "out.window, c.window, frameBytes)",
		mutated: "out.window, frameBytes)",
		tests:   []suite{{pkg, "TestWindows"}},
	}, {
		what:    "gRPC server: the response of a call that was reset is never freed",
		file:    dir + "call.go",
		old:     "\tk.conn.dropped = append(k.conn.dropped, k.out.queue...)\n",
		mutated: "",
		tests:   []suite{{pkg, "TestWindows"}},
	}, {
		what:    "gRPC server: a client that resets its calls can start any number of handlers",
		file:    dir + "limits.go",
		old:     " || c.abandoned > maxAbandoned",
		mutated: "",
		tests:   []suite{{pkg, "TestRapidResets"}},
	}, {
		what:    "gRPC server: errors pile up for a client that does not read",
		file:    dir + "limits.go",
		old:     "len(c.control) > maxControlBytes || ",
		mutated: "",
		tests:   []suite{{pkg, "TestUnreadControlFrames"}},
	}, {
		what:    "gRPC server: a client with many calls locks out the others",
		file:    dir + "limits.go",
		old:     "need/callShare > cfg",
		mutated: "more > cfg",
		tests:   []suite{{pkg, "TestCrowded"}},
	}, {
		what:    "gRPC server: incomplete requests do not count as memory",
		file:    dir + "frames.go",
		old:     "	k.chargeInputLocked()\n",
		mutated: "",
		tests:   []suite{{pkg, "TestCrowded"}},
	}, {
		what:    "gRPC server: a graceful stop refuses calls that are on their way",
		file:    dir + "limits.go",
		old:     "c.state >= drained ||",
		mutated: "c.state >= draining ||",
		tests:   []suite{{pkg, "TestGracefulStop"}},
	}, {
		what:    "gRPC server: the timer of a connection ignores an earlier deadline",
		file:    dir + "context.go",
		old:     " && !deadline.Before(e.due)",
		mutated: "",
		tests:   []suite{{pkg, "TestDeadlinesInAnyOrder"}},
	}, {
		what:    "gRPC server: each deadline makes the server look at all calls",
		file:    dir + "context.go",
		old:     "deadline.Before(e.earliest)",
		mutated: "false",
		tests:   []suite{{pkg, "TestManyDeadlines"}},
	}, {
		what:    "gRPC server: a field keeps its code although the table has changed",
		file:    dir + "encode.go",
		old:     "\t\tc.indexed = c.indexed[:0]\n",
		mutated: "",
		tests:   []suite{{pkg, "TestChangesOfTheHeaderTable"}},
	}, {
		what:    "gRPC server: a field keeps its code although the table has shrunk",
		file:    dir + "frames.go",
		old:     "\t\t\tc.indexed = c.indexed[:0]\n",
		mutated: "",
		tests:   []suite{{pkg, "TestChangesOfTheHeaderTable"}},
	}}
}
