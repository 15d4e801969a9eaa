package grpcserver

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// BenchmarkServers compares this server with that of grpc-go, on a handler that does nearly nothing. With -cpu 1, the
// time of a call is its processor time, which includes that of a minimal client.
func BenchmarkServers(b *testing.B) {
	b.Run("grpc-go", func(b *testing.B) {
		s := grpc.NewServer()
		defer s.Stop()
		measureCalls(b, s, s.Serve)
	})
	b.Run("ours", func(b *testing.B) {
		codec := encoding.GetCodecV2(protocodec.Name)
		s := New(Config{Codec: codec, MaxMessageBytes: 1 << 20, Credentials: insecure.NewCredentials()})
		defer s.Stop()
		measureCalls(b, s, func(l net.Listener) error { return s.Serve(l, nil) })
	})
}

// measureCalls sends 20 calls at a time on one connection.
func measureCalls(b *testing.B, s grpc.ServiceRegistrar, serve func(net.Listener) error) {
	const atOnce = 20
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	healthpb.RegisterHealthServer(s, grpchealth.NewServer())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go serve(l) // ends with the server
	socket, err := net.Dial("tcp", l.Addr().String())
	must(err)
	defer socket.Close()
	out := bufio.NewWriter(socket)
	frames := http2.NewFramer(out, bufio.NewReader(socket))
	_, err = out.WriteString(http2.ClientPreface)
	must(errors.Join(err, frames.WriteSettings(), frames.WriteWindowUpdate(0, 1<<30)))
	var block bytes.Buffer
	headers, answered := hpack.NewEncoder(&block), 0
	for sent := 1; b.Loop(); sent++ {
		block.Reset()
		for _, field := range [][2]string{
			{":method", "POST"}, {":scheme", "http"}, {":path", healthpb.Health_Check_FullMethodName},
			{":authority", "test"}, {"content-type", "application/grpc"}, {"te", "trailers"},
		} {
			must(headers.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}))
		}
		id := uint32(2*sent - 1)
		must(frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndHeaders: true}))
		must(frames.WriteData(id, true, make([]byte, 5))) // an empty message
		for sent%atOnce == 0 && answered < sent {
			must(out.Flush())
			frame, err := frames.ReadFrame()
			must(err)
			switch f := frame.(type) {
			case *http2.DataFrame:
				answered++
			case *http2.RSTStreamFrame, *http2.GoAwayFrame:
				b.Fatal(f)
			}
		}
	}
}
