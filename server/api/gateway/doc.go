// Package gateway serves the whole API as JSON over HTTP. Paths, names, errors and status codes are those of etcd.
//
// The gateway decodes a request, sends it to the gRPC server of the same member, and encodes the response. So all rules for
// gRPC clients also apply to its clients. Examples are permissions, the requests that a learner serves, and the maximum
// size of requests. The connection to the gRPC server is in memory, so it needs no port, certificate or address:
//
//	loopback := bufconn.Listen(64 << 10)
//	go grpcServer.Serve(loopback)
//	g := gateway.New(gateway.Config{Dial: loopback.DialContext, MaxMessageBytes: 2 << 20})
//	defer g.Close()
//	go http.Serve(listener, g)
//
//	$ curl localhost:2379/v3/kv/put -d '{"key": "Zm9v", "value": "YmFy"}'
//	{"header":{"cluster_id":"14841639068965178418","member_id":"10276657743932975437","revision":"2","raft_term":"2"}}
//
// The handlers and the connection are created at the first request.
//
// Most handlers are generated from proto/gateway.yaml. To add a service, add a line in register.go. These parts are written by hand:
//
//   - operations.go: our own paths that do not correspond to a single call
//   - restore.go: the upload of snapshots
//   - ranges.go: responses to ranges, which may be larger than the memory
//   - decode.go: the JSON text of large requests
//   - encode.go: the JSON text of etcd's responses
//   - body.go: the limits for the size of requests, and for the time to receive them
//   - websocket.go: requests over websockets, with the same limits
package gateway
