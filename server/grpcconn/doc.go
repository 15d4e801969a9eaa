// Package grpcconn adds two things to the server of grpc-go: handlers can observe and close the connection of their client, and large
// requests wait for memory.
//
// A client may send the first 64 KiB of a request, and then needs permission to send the rest: a WINDOW_UPDATE frame. gRPC
// sends this frame as soon as the call starts. With many large requests at once, the server's memory would be full before
// it has looked at any of them. This package delays the frame until there is memory for the request:
//
//	client   64 KiB ─┐                        ┌─ the rest
//	gRPC             └─ WINDOW_UPDATE         │
//	conn                └─ memory? … yes ─────┘
//
// Small requests, pings and events on the same connection are not delayed. The memory is released when the call ends.
//
// Deprecated: Start a member with package server. Its own gRPC server does both.
package grpcconn
