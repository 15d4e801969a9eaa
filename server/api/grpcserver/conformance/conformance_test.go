// Package conformance runs the test suites of HTTP/2 and gRPC against package grpcserver. `make test ALL=1` includes it.
package conformance

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	"github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/spec"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
)

const maxStreams = 100

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func startOurs(t *testing.T) *net.TCPAddr {
	l, s := listen(t), grpcserver.New(grpcserver.Config{Codec: encoding.GetCodecV2("proto"), MaxMessageBytes: 4 << 20, MaxStreams: maxStreams})
	testpb.RegisterTestServiceServer(s, interop.NewTestServer())
	go s.Serve(l, nil)
	t.Cleanup(s.Stop)
	return l.Addr().(*net.TCPAddr)
}

func startGRPCGo(t *testing.T) *net.TCPAddr {
	l, s := listen(t), grpc.NewServer(grpc.MaxConcurrentStreams(maxStreams))
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return l.Addr().(*net.TCPAddr)
}

// TestInterop runs the cases of gRPC's interoperability test that need no cloud credentials. If one fails, it ends the process.
func TestInterop(t *testing.T) {
	conn, err := grpc.NewClient(startOurs(t).String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, options := range [][]grpc.CallOption{nil, {grpc.UseCompressor("gzip")}} {
		for _, run := range []func(context.Context, testpb.TestServiceClient, ...grpc.CallOption){
			interop.DoEmptyUnaryCall, interop.DoLargeUnaryCall, interop.DoClientStreaming, interop.DoServerStreaming, interop.DoPingPong,
			interop.DoEmptyStream, interop.DoTimeoutOnSleepingServer, interop.DoCancelAfterBegin, interop.DoCancelAfterFirstResponse,
			interop.DoCustomMetadata, interop.DoStatusCodeAndMessage, interop.DoSpecialStatusMessage,
		} {
			run(t.Context(), testpb.NewTestServiceClient(conn), options...)
		}
	}
	interop.DoUnimplementedService(t.Context(), testpb.NewUnimplementedServiceClient(conn))
	interop.DoUnimplementedMethod(t.Context(), conn)
}

// TestH2spec requires that our server passes each case of h2spec that the server of grpc-go passes. Neither passes all of them, because
// the requests of h2spec are no gRPC calls: both servers refuse them before the rest of the case can take place.
func TestH2spec(t *testing.T) {
	ours, theirs := startOurs(t), startGRPCGo(t)
	var cases, passedByOurs, passedByTheirs int
	var run func(*spec.TestGroup)
	run = func(group *spec.TestGroup) {
		for i, c := range group.Tests {
			cases++
			// Many cases fail by a timeout, so it is short at first. On a busy machine, it may be too short.
			theyPass, err := try(c, theirs, 100*time.Millisecond) == nil, try(c, ours, 100*time.Millisecond)
			for again := 0; again < 5 && theyPass && err != nil; again++ {
				theyPass, err = try(c, theirs, 2*time.Second) == nil, try(c, ours, 2*time.Second)
			}
			if theyPass {
				passedByTheirs++
			}
			if err == nil {
				passedByOurs++
			} else if theyPass {
				t.Errorf("%s/%d, %s: %v", group.ID(), i+1, c.Desc, err)
			}
		}
		for _, inner := range group.Groups {
			run(inner)
		}
	}
	for _, group := range []*spec.TestGroup{generic.Spec(), http2.Spec(), hpack.Spec()} {
		run(group)
	}
	t.Logf("of %d cases, our server passes %d, and that of grpc-go %d", cases, passedByOurs, passedByTheirs)
	if passedByOurs < cases/2 {
		t.Error("too few cases pass")
	}
}

func try(c *spec.TestCase, server *net.TCPAddr, timeout time.Duration) error {
	cfg := &config.Config{Host: server.IP.String(), Port: server.Port, Path: "/", Timeout: timeout, MaxHeaderLen: 4000}
	conn, err := spec.Dial(cfg)
	if err != nil {
		return err
	}
	defer conn.Close()
	return c.Run(cfg, conn)
}
