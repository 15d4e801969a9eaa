// Package relay makes a process of Upkeep or etcd look like a virtual member: a relay listens in the network in memory,
// and lets an observer see each call. It then forwards the call to the process, which alone decides about limits and
// permissions.
//
// Requests with JSON become gRPC calls first, so that they can suffer faults, too. Other HTTP requests are forwarded as
// they are.
package relay
