package endpoints

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
	"github.com/upkeep-kv/upkeep/server/api/httpapi"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestClientsLimit connects more clients than the limit permits.
func TestClientsLimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := &Clients{}
		c.Limit(6, zap.NewNop()) // of 6 file descriptors, 3 are for clients, and 3 are reserved for the member
		connect := func(aboveLimit int) (*clientConn, net.Conn) {
			client, server := net.Pipe()
			return c.admit(server, aboveLimit), client
		}
		isOpen := func(client net.Conn) bool {
			_ = client.SetReadDeadline(time.Now().Add(time.Second))
			_, err := client.Read(make([]byte, 1))
			return err != io.EOF
		}
		expect := func(when string, open, refused int64) {
			t.Helper()
			if c.Open() != open || c.Refused() != refused {
				t.Errorf("%s: %d open, %d refused; want %d and %d", when, c.Open(), c.Refused(), open, refused)
			}
		}
		served, servedClient := connect(0)
		served.answered()
		_, oldest := connect(0)
		_, other := connect(0)
		expect("at the limit", 3, 0)
		if conn, _ := connect(0); conn != nil {
			t.Error("a connection beyond the limit was accepted")
		}
		if probe, _ := connect(1); probe == nil {
			t.Error("a health check was refused")
		} else {
			probe.Close()
			probe.Close() // a second call must not count as another closed connection
		}
		expect("after a refusal", 3, 1)
		time.Sleep(firstCallTimeout)
		if conn, _ := connect(0); conn == nil {
			t.Error("a connection was refused, although others have exceeded firstCallTimeout")
		}
		if isOpen(oldest) || !isOpen(other) || !isOpen(servedClient) {
			t.Error("the closed connection is not the oldest one without an answer")
		}
		expect("after one was closed in favor of another", 3, 2)
		served.Close()
		if conn, _ := connect(0); conn == nil {
			t.Error("a connection was refused below the limit")
		}
		expect("at the end", 3, 2)
	})
}

// TestAnswered connects clients of each kind through all layers of a listener, and checks when their connections count as answered.
func TestAnswered(t *testing.T) {
	l := &Listeners{}
	l.Clients.Limit(1000, zap.NewNop())
	local := func(scheme string) url.URL { return url.URL{Scheme: scheme, Host: "127.0.0.1:0"} }
	cfg := &config.Config{
		ListenClientURLs:  []url.URL{local("http"), local("https")},
		ListenMetricsURLs: []url.URL{local("http")},
		DataDir:           t.TempDir(), ClientTLS: tlsconfig.Settings{Auto: true}, PeerTLS: tlsconfig.Settings{Auto: true}, SelfSignedYears: 1,
	}
	if err := l.Open(cfg, nil); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var certificates Certificates
	if err := certificates.SelfSign(cfg, zap.NewNop()); err != nil {
		t.Fatal(err)
	}
	l.Secure(certificates, zap.NewNop())

	calls := grpcserver.New(grpcserver.Config{Codec: encoding.GetCodecV2("proto"), MaxMessageBytes: 1 << 20, Credentials: tlsconfig.Terminated()})
	healthpb.RegisterHealthServer(calls, health.NewServer())
	defer calls.Stop()
	for _, p := range l.ClientGRPC {
		go calls.Serve(p, nil)
	}
	pages := &http.Server{Handler: http.NotFoundHandler(), ConnState: ConnState}
	httpapi.PrepareTLS(pages, false)
	defer pages.Close()
	for _, p := range append(l.ClientHTTP, l.MetricsHTTP...) {
		go pages.Serve(p)
	}

	unanswered := func() int {
		l.Clients.mu.Lock()
		defer l.Clients.mu.Unlock()
		return l.Clients.mu.unanswered.Len()
	}
	expect := func(when string, open int64, waiting int) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); l.Clients.Open() != open || unanswered() != waiting; {
			if time.Now().After(deadline) {
				t.Fatalf("%s: %d connections, %d of them unanswered; want %d and %d", when, l.Clients.Open(), unanswered(), open, waiting)
			}
			time.Sleep(time.Millisecond)
		}
	}
	insecureTLS := &tls.Config{InsecureSkipVerify: true}
	for i, kind := range []credentials.TransportCredentials{insecure.NewCredentials(), credentials.NewTLS(insecureTLS)} {
		client, err := grpc.NewClient(l.opened[i].Addr().String(), grpc.WithTransportCredentials(kind))
		if err != nil {
			t.Fatal(err)
		}
		client.Connect()
		expect("connected", 1, 1)
		if _, err := healthpb.NewHealthClient(client).Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil {
			t.Fatal(err)
		}
		expect("after a call", 1, 0)
		client.Close()
		expect("disconnected", 0, 0)
	}
	// A client that never completes its request must not keep its place.
	incomplete, err := net.Dial("tcp", l.opened[0].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(incomplete, "GET / HTTP/1.1\r\n"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond) // until the HTTP server has accepted the connection
	expect("incomplete request", 1, 1)
	incomplete.Close()
	expect("incomplete request closed", 0, 0)
	for _, o := range []struct {
		scheme, address string
		http2           bool
	}{
		{"http", l.opened[0].Addr().String(), false}, {"http", l.opened[2].Addr().String(), false},
		{"https", l.opened[1].Addr().String(), false}, {"https", l.opened[1].Addr().String(), true},
	} {
		transport := &http.Transport{TLSClientConfig: insecureTLS.Clone(), ForceAttemptHTTP2: o.http2}
		response, err := (&http.Client{Transport: transport}).Get(o.scheme + "://" + o.address)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(io.Discard, response.Body); err != nil { // otherwise, Close may close the connection
			t.Fatal(err)
		}
		response.Body.Close()
		expect(o.scheme, 1, 0)
		transport.CloseIdleConnections()
		expect(o.scheme+" closed", 0, 0)
	}
}

func TestIsLocal(t *testing.T) {
	for _, c := range []struct {
		client net.Addr
		want   bool
	}{
		{&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, true},
		{&net.TCPAddr{IP: net.IPv6loopback}, true},
		{&net.UnixAddr{Name: "/run/upkeep"}, true},
		{&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}, false},
		{&net.TCPAddr{IP: net.ParseIP("fe80::1")}, false},
	} {
		if got := isLocal(c.client); got != c.want {
			t.Errorf("%v: %v", c.client, got)
		}
	}
}
