package overload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// connection is a gRPC client that can discard answers while they arrive, and can stop reading. The client library
// keeps each answer in memory as a whole, and 200 answers with all keys exceed the memory of most machines.
type connection struct {
	url  string
	http *http.Client
}

// streamWindowBytes is the number of bytes that a server may send before the client reads any of them. gRPC clients
// allow about the same.
const streamWindowBytes = 64 << 10

func dial(url string) *connection {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return &connection{url: url, http: &http.Client{Transport: &http.Transport{
		Protocols: &protocols,
		HTTP2:     &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindowBytes},
	}}}
}

func (c *connection) close() { c.http.CloseIdleConnections() }

// silence is a request body whose reads block until the context ends. It simulates a client that sends nothing more,
// but keeps its side of the stream open.
type silence struct{ context.Context }

func (s silence) Read([]byte) (int, error) { <-s.Done(); return 0, s.Err() }

type message interface{ MarshalVT() ([]byte, error) }

// open sends a request and returns when the answer begins. After the request, it sends the content of body. With
// http.NoBody, the client's side of the stream ends after the request.
func (c *connection) open(ctx context.Context, method string, request message, body io.Reader) (*http.Response, error) {
	payload, err := request.MarshalVT()
	if err != nil {
		return nil, err
	}
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(payload))), payload...)
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+"/etcdserverpb."+method, io.MultiReader(bytes.NewReader(frame), body))
	if err != nil {
		return nil, err
	}
	post.Header.Set("Content-Type", "application/grpc")
	post.Header.Set("Te", "trailers")
	answer, err := c.http.Do(post)
	if err != nil {
		return nil, connectionError(err)
	}
	if answer.Header.Get("Grpc-Status") != "" { // the response contains only an error
		answer.Body.Close()
		return nil, statusOf(answer.Header)
	}
	return answer, nil
}

// size sends a request and returns the size of the answer in bytes.
func (c *connection) size(ctx context.Context, method string, request message) (int64, error) {
	answer, err := c.open(ctx, method, request, http.NoBody)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	n, err := io.Copy(io.Discard, answer.Body)
	if err != nil {
		return n, connectionError(err)
	}
	return n, statusOf(answer.Trailer)
}

// connectionError returns the status that gRPC reports when a connection ends, which tells the client to retry. Members
// close the connections of clients that receive too slowly, and on a busy machine that can happen to any client.
func connectionError(err error) error { return status.Error(codes.Unavailable, err.Error()) }

func statusOf(header http.Header) error {
	code, err := strconv.ParseUint(header.Get("Grpc-Status"), 10, 32)
	if err != nil {
		return fmt.Errorf("the answer ends without a status: %w", err)
	}
	return status.Error(codes.Code(code), header.Get("Grpc-Message"))
}

// isClear reports whether the error has a reason and a code on which a client can act.
func isClear(err error) bool {
	var known rpctypes.EtcdError // errors that etcd defines have this type in its client
	if errors.As(err, &known) {
		return true
	}
	refusal, ok := status.FromError(err)
	return ok && refusal.Code() != codes.Unknown && refusal.Code() != codes.Internal && refusal.Message() != ""
}
