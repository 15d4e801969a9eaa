// Package httpapi serves a member's health, version and metrics over HTTP. Paths, bodies and status codes are those of etcd.
//
// A client port serves both gRPC and HTTP. The first bytes of a connection determine its protocol:
//
//	grpcListener, httpListener := httpapi.Split(listener)
//	go grpcServer.Serve(grpcListener)
//	go http.Serve(httpListener, httpapi.ClientHandler(httpapi.Config{State: member, Counters: m}))
//
//	$ curl localhost:2379/health
//	{"health":"true","reason":""}
//	$ curl 'localhost:2379/readyz?verbose'
//	[+]data_corruption ok
//	[+]serializable_read ok
//	[+]linearizable_read ok
//	[+]non_learner ok
//	ok
//
// TLS is terminated before Split, by server/config/tlsconfig. An HTTP/2 connection with TLS may also come from a
// browser or a proxy, so its first request determines whether it is gRPC. PrepareTLS prepares an http.Server for such
// connections.
//
// This package reads the state of the member through the interface State, so that it does not depend on the server.
package httpapi
