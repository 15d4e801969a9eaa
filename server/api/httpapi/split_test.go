package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestSplitServesBothProtocols(t *testing.T) {
	l, err := net.Listen("tcp", ports.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	forGRPC, forHTTP := Split(l)
	grpcServer := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(grpcServer, health.NewServer())
	httpServer := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s", r.Method, body)
	})}
	var servers sync.WaitGroup
	servers.Go(func() { _ = grpcServer.Serve(forGRPC) })
	servers.Go(func() { _ = httpServer.Serve(forHTTP) })

	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reply, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	if err != nil || reply.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		t.Errorf("gRPC: %v, %v", reply, err)
	}
	for _, method := range []string{http.MethodPut, http.MethodPost, "PROPFIND", "P"} {
		request, err := http.NewRequestWithContext(ctx, method, "http://"+l.Addr().String(), strings.NewReader("body"))
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if string(body) != method+" body" {
			t.Errorf("HTTP %s: %q", method, body)
		}
	}
	http.DefaultClient.CloseIdleConnections()
	grpcServer.Stop()
	httpServer.Close()
	servers.Wait()
	if _, err := net.Dial("tcp", l.Addr().String()); err == nil {
		t.Error("the original listener is still open after both sides were closed")
	}
}

// The preface may arrive in pieces. No byte that was read for the decision may be lost.
func TestSplitDecidesOnSlowBytes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := virtual.NewPipeListener()
		forGRPC, forHTTP := Split(l)
		for _, c := range []struct {
			text string
			side net.Listener
		}{
			{"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", forGRPC},
			{"PROPFIND / HTTP/1.1\r\n", forHTTP},
			{"GET / HTTP/1.1\r\n", forHTTP},
			{"X\r\n", forHTTP},
		} {
			client := l.Dial()
			go func() {
				for i := range c.text {
					time.Sleep(time.Second)
					_, _ = client.Write([]byte{c.text[i]})
				}
				client.Close()
			}()
			conn, err := c.side.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(bufio.NewReader(conn)); string(got) != c.text || err != nil {
				t.Errorf("read %q, %v, want %q", got, err, c.text)
			}
			conn.Close()
		}
		l.Close()
		synctest.Wait()
	})
}

// A connection that sends nothing is closed after a timeout, and does not delay others in the meantime.
func TestSplitDropsSilentConnections(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := virtual.NewPipeListener()
		_, forHTTP := Split(l)
		silent := l.Dial()
		start := time.Now()
		dropped := make(chan time.Duration)
		go func() {
			_, _ = silent.Read(make([]byte, 1))
			dropped <- time.Since(start)
		}()
		talking := l.Dial()
		go func() { _, _ = talking.Write([]byte("GET / HTTP/1.1\r\n")) }()
		conn, err := forHTTP.Accept()
		if err != nil || time.Since(start) > 0 {
			t.Fatalf("accepted after %v: %v", time.Since(start), err)
		}
		if after := <-dropped; after != prefaceTimeout {
			t.Errorf("silent connection dropped after %v, want %v", after, prefaceTimeout)
		}
		conn.Close()
		talking.Close()
		l.Close()
		synctest.Wait()
	})
}

// Closing the original listener must close all connections that were not accepted yet, and end all calls of Accept and all goroutines. The
// test fails if a goroutine is left, because virtual.Test waits for all of them.
func TestSplitEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := virtual.NewPipeListener()
		forGRPC, forHTTP := Split(l)
		silent, waiting := l.Dial(), l.Dial()
		if _, err := waiting.Write([]byte("GET ")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // the split is reading from one connection, and the other one waits for Accept
		l.Close()
		for _, side := range []net.Listener{forGRPC, forHTTP} {
			if _, err := side.Accept(); !errors.Is(err, net.ErrClosed) {
				t.Errorf("Accept after the end: %v", err)
			}
			if err := side.Close(); err != nil {
				t.Error(err)
			}
		}
		for _, conn := range []net.Conn{silent, waiting} {
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("connection after the end: %v", err)
			}
		}
	})
}

func TestSplitWithOneSideClosed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := virtual.NewPipeListener()
		forGRPC, forHTTP := Split(l)
		forGRPC.Close()
		turnedAway, accepted := l.Dial(), l.Dial()
		go func() { _, _ = turnedAway.Write([]byte("PRI ")) }()
		if _, err := turnedAway.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("connection for a closed side: %v", err)
		}
		go func() { _, _ = accepted.Write([]byte("GET ")) }()
		conn, err := forHTTP.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		forHTTP.Close()
		forHTTP.Close()
		if _, err := forHTTP.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept on a closed side: %v", err)
		}
	})
}
