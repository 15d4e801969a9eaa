package main

// securityMutations admit clients that must be refused, or refuse clients that may connect.
func securityMutations() []mutation {
	connect := []suite{{"server/tlsconfig", "TestWhoMayConnect"}}
	return []mutation{{
		what:    "TLS: a trusted CA file alone does not require client certificates",
		file:    "server/tlsconfig/settings.go",
		old:     `(s.ClientCertAuth || s.TrustedCAFile != "") && !s.SelfSigned()`,
		mutated: `s.ClientCertAuth && !s.SelfSigned()`,
		tests:   connect,
	}, {
		what:    "TLS: revoked certificates are accepted",
		file:    "server/tlsconfig/keyring.go",
		old:     "if err := list.check(state.PeerCertificates); err != nil {",
		mutated: "if err := list.check(nil); err != nil {",
		tests:   connect,
	}, {
		what:    "TLS: the names in certificates are not checked",
		file:    "server/tlsconfig/keyring.go",
		old:     "	return errNotAllowed\n",
		mutated: "	return nil\n",
		tests:   connect,
	}, {
		what:    "TLS: a peer may connect from any address",
		file:    "server/tlsconfig/keyring.go",
		old:     "r.kind == Peer && !r.settings.SkipClientSANVerification &&",
		mutated: "r.kind == Peer && r.settings.SkipClientSANVerification &&",
		tests:   connect,
	}, {
		what:    "TLS: a renewed certificate is not loaded",
		file:    "server/tlsconfig/files.go",
		old:     "if w.mu.loaded && slices.EqualFunc(contents, w.mu.contents, bytes.Equal) {",
		mutated: "if w.mu.loaded || slices.EqualFunc(contents, w.mu.contents, bytes.Equal) {",
		tests:   []suite{{"server/tlsconfig", "TestFilesMayChange"}, {"tests/cluster", "TestCertificatesExpireAndAreRenewed"}},
	}, {
		what:    "TLS: a slow handshake delays all others",
		file:    "server/tlsconfig/listener.go",
		old:     "l.tasks.Go(func() { l.handshake(conn) })",
		mutated: "l.handshake(conn)",
		tests:   []suite{{"server/tlsconfig", "TestHalfOpenHandshakes"}},
	}, {
		what:    "TLS: a handshake has no timeout",
		file:    "server/tlsconfig/listener.go",
		old:     "context.WithTimeout(l.ctx, HandshakeTimeout)",
		mutated: "context.WithCancel(l.ctx)",
		tests:   []suite{{"server/tlsconfig", "TestHalfOpenHandshakes"}},
	}, {
		what:    "TLS: connections to an https peer URL are not encrypted",
		excuse:  needsOthers,
		file:    "raftnode/transport/address.go",
		old:     "if err != nil || !isSecure(address) {",
		mutated: "if err == nil || !isSecure(address) {",
		tests:   []suite{{"raftnode/transport", "TestSecureURLsNeedTheirHandshake"}},
	}, {
		what:    "TLS: gRPC services do not see the client's certificate",
		file:    "server/tlsconfig/credentials.go",
		old:     "	if !ok {\n		return t.",
		mutated: "	if ok || !ok {\n		return t.",
		tests:   []suite{{"server/httpapi", "TestSecurePort"}},
	}, {
		what:    "TLS: the client's acknowledgement of the HTTP/2 settings reaches the gRPC server",
		file:    "server/httpapi/firstrequest.go",
		old:     "		if _, err := c.frames.Discard(frameHeaderBytes); err != nil {\n			return 0, err\n		}\n",
		mutated: "",
		tests:   []suite{{"server/httpapi", "TestFirstRequestDecides|TestSecurePort"}},
	}, {
		what:    "answers: a buffer is reused before it is sent",
		file:    "server/rpc/codec.go",
		old:     "return c.count(mem.BufferSlice{mem.NewBuffer(buf, c.buffers)}, size), nil",
		mutated: "c.buffers.Put(buf)\n		return c.count(mem.BufferSlice{mem.SliceBuffer(*buf)}, size), nil",
		tests:   []suite{{"server/rpc", "TestBufferIsKeptUntilSent"}},
	}, {
		what:    "answers: the buffer of a response with reserved memory is reused before it is sent",
		file:    "server/rpc/codec.go",
		old:     "m.reservation.Send(int64(cap(*buf)))",
		mutated: "m.reservation.Send(int64(cap(*buf)))\n	c.buffers.Put(buf)",
		tests:   []suite{{"server/rpc", "TestReservedBufferIsKeptUntilSent"}},
	}}
}
