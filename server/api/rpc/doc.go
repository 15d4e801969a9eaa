// Package rpc serves the etcd v3 API over gRPC. It decodes and checks requests, calls the other parts of the
// server, and completes the headers of responses.
//
// # A worked example
//
// A client sends a put to /etcdserverpb.KV/Put. The service is registered under this name, and also as
// upkeep.etcdserverpb.KV, which is the name in our generated code (names.go). The put passes through these steps:
//
//	codec.go         decodes the request; its key and value point into the received bytes
//	interceptors.go  counts the call; refuses it on a member that cannot serve (refusal.go), and on a learner;
//	                 checks the client's version; refuses the call if the client requires a leader and there is none
//	kv.go            nospace.Guard: is there space for it?   ErrNoSpace  -> ResourceExhausted
//	check.go         is the request valid?                   ErrEmptyKey -> InvalidArgument
//	propose.go       proposal.Log: adds the put to the log   -> *pb.PutResponse with the revision of the put
//	server.go        adds the cluster ID, the member ID and the term to the header
//	interceptors.go  converts an error to a gRPC status, by the table in package apierror
//	codec.go         encodes the response into a pooled buffer, which gRPC returns to the pool after sending it
//
// The order of the checks is the same as in etcd. So if a request has several errors, clients get the same one as from etcd.
//
// To understand the package, read server.go, kv.go and propose.go. The memory budget for responses is in large.go.
//
// In this package, "gRPC" means the server on which the services run, server/api/grpcserver.
//
// # The revision in a header
//
// For a command, this is the revision at which the command was applied. For a read, it is the store's revision just
// before the data was read, so a client that watches from this revision on misses no change. For events and progress
// notifications of a watch, it is a revision up to which the client has received all events, so the client can continue
// after it. etcd's grpc-proxy relies on this.
//
// # Dependencies and errors
//
// The package has no state except for open streams, and stores nothing. It calls the other parts of the member
// directly; see Parts. With --like=etcd, it calls package likeetcd wherever etcd behaves differently. Its tests run on
// whole members.
//
// Package apierror converts the errors of other packages to the codes and texts that clients get. Clients match on
// these texts, so they are exactly those of etcd.
//
// # Permissions
//
// New services embed the type service (server.go), which has the following functions to check permissions. Methods call them before they do
// anything else:
//
//	requireRoot(ctx)   for methods that only operators may call; the interceptors call it for Upkeep and most of Inspect
//	requireUser(ctx)   for calls that every authenticated user may make
//	access(ctx)        for calls that read or write keys: returns a value of type access (access.go). Call its method read() or
//	                   write() for each range of keys. When the response is complete, call fresh(), which returns an error
//	                   if the permissions have changed in the meantime.
//
// Commands for the log contain the name of the caller (propose.go), and their permissions are checked during apply.
// While authentication is off, all checks succeed.
//
// # Locks and elections
//
// Methods such as Lock and Campaign (lock.go, election.go) have no commands of their own. As in etcd's client library, they
// consist of puts, deletes and watches on a queue of keys (queue.go).
//
// # Streams
//
// If there is no leader, streams that require one are closed. So a handler must be able to return while its client sends nothing.
// gRPC's Recv cannot be interrupted, so a separate goroutine receives the requests, and ends with the stream (stream.go, watch.go).
//
// Responses to watch requests go through the queue of the watchers (package watch). This keeps the order: the created response precedes
// the events, and progress notifications follow them. Refused requests have no watcher, so this package puts their responses in order.
package rpc
