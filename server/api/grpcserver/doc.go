// Package grpcserver serves gRPC over HTTP/2. It takes the same services, interceptors and codecs as the server of grpc-go, but needs
// much less processor time for a call, and decides itself when a client may send and when memory is released.
//
// The server of grpc-go passes each call through several goroutines, and lets clients send before there is memory for
// their requests. grpc-go still provides the generated services, codecs, credentials and status codes, all clients, and
// the server for the other members. With TLS, this server also answers the HTTP requests that proxies send on its
// connections (http.go).
//
// # A worked example
//
// A client sends two puts at about the same time. Both arrive in one read, and both responses leave in one write:
//
//	reader    HEADERS 1, DATA 1, HEADERS 3, DATA 3 ─┬─ waits for more                    conn.go, frames.go, request.go
//	worker A                                        ├─ put 1 ── queues ── yields ── writes    call.go, write.go
//	worker B                                        └─ put 3 ──── queues
//
// Each connection has one goroutine, the reader. It handles all frames that have arrived, and then gives the new calls to workers
// (workers.go). So a handler usually finds its request complete, and does not block for it (receive.go). One timer ends all calls of the
// connection at their deadlines (context.go).
//
// There is no goroutine that waits to write. A worker that has queued a response writes it itself, unless another one is already writing
// to the connection. If other calls are open, it first yields the processor: one sync of the log completes many puts, and their responses
// can then share a system call. The reader and the handlers of streams must not block in a write to a slow client, so they leave writing to a worker.
//
// A client in the same process can give its unary calls to the workers without a connection (direct.go).
//
// # Memory
//
// A client may send the first 64 KiB of a message. It gets permission for the rest only after memory has been reserved (receive.go).
// Other calls on the connection continue meanwhile, unless a proxy is in between (intake.go). The buffers of a response are freed when
// they have been written, or when the call or the connection has ended, so a codec can attach memory to them. A response is compressed only
// if there is memory for the copy (compress.go). An idle connection has no write buffer, and a small read buffer (read.go).
//
// While memory is plentiful, clients may send large messages without waiting for permission (wide.go).
//
// # Limits
//
// limits.go has the limits that keep a client from exhausting the server, and pings.go the rules for pings.
//
// # Locks
//
// One mutex guards a connection and all its calls. It is never held during a system call, a handler, or the release of a buffer.
package grpcserver
