// Package clients runs unmodified etcd clients against a cluster of three members:
//
//   - the packages of etcd's Go client that implement their own protocols: sessions, locks, elections, software
//     transactional memory, leasing, ordering and mirrors
//   - the npm client etcd3
//   - the implementations of gRPC in C and Java
//   - curl, with JSON
//   - etcd's grpc-proxy
//
// The tests of the Go packages also run against etcd, to check that their expectations are right.
//
// The package go.etcd.io/etcd/cache/v3 is not tested, because the Go module proxy has no version of it.
package clients
