package virtual

import (
	_ "unsafe" // for go:linkname

	"google.golang.org/grpc"
)

// joinOptions combines several options into one. A member takes only one option from its tracer, and gRPC does not export its function for
// this purpose. If gRPC renames that function, the program no longer links.
//
//go:linkname joinOptions google.golang.org/grpc.newJoinServerOption
func joinOptions(...grpc.ServerOption) grpc.ServerOption
