package httpapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// witness answers health checks, and records the name of the caller.
type witness struct {
	healthpb.UnimplementedHealthServer
	mu     sync.Mutex
	caller string
}

func (w *witness) Check(ctx context.Context, _ *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	from, _ := peer.FromContext(ctx)
	info, ok := from.AuthInfo.(credentials.TLSInfo)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.caller = fmt.Sprintf("%T", from.AuthInfo)
	if ok && len(info.State.VerifiedChains) > 0 {
		w.caller = info.State.VerifiedChains[0][0].Subject.CommonName
	}
	return &healthpb.HealthCheckResponse{}, nil
}

// stall serves streams without ever receiving from the client. It ends calls of /stall/End after one response.
func stall(_ any, stream grpc.ServerStream) error {
	if method, _ := grpc.MethodFromServerStream(stream); method == "/stall/End" {
		return stream.SendMsg(&healthpb.HealthCheckResponse{})
	}
	<-stream.Context().Done()
	return stream.Context().Err()
}

func (w *witness) last() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.caller
}

// securePort serves gRPC and HTTP on one TLS port, like a member.
type securePort struct {
	address string
	ca      *certs.Authority
	client  *tls.Config
	witness *witness
}

func newSecurePort(t *testing.T) *securePort {
	t.Helper()
	ca := certs.NewAuthority(t, "ca")
	own := ca.Issue(t, certs.Spec{CommonName: "server", IPs: []string{"127.0.0.1"}})
	ring, err := tlsconfig.Open(tlsconfig.Client, tlsconfig.Settings{
		CertFile: own.CertFile, KeyFile: own.KeyFile, TrustedCAFile: ca.CertFile,
	}, tlsconfig.Protocol{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &securePort{address: plain.Addr().String(), ca: ca, witness: &witness{}}
	p.client = ca.Client(t, ca.Issue(t, certs.Spec{CommonName: "alice"}))
	secure := tlsconfig.NewListener(plain, ring.Server(), func(net.Addr, string, error) {})
	forGRPC, forHTTP := Split(secure)
	calls := grpc.NewServer(grpc.Creds(tlsconfig.Terminated()), grpc.UnknownServiceHandler(stall))
	healthpb.RegisterHealthServer(calls, p.witness)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := "nobody"
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			name = r.TLS.VerifiedChains[0][0].Subject.CommonName
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s from %s: %d bytes", r.Proto, r.URL.Path, name, len(body))
	})}
	PrepareTLS(server, true)
	var serving sync.WaitGroup
	serving.Go(func() { _ = calls.Serve(forGRPC) })
	serving.Go(func() { _ = server.Serve(forHTTP) })
	t.Cleanup(func() {
		server.Close()
		calls.Stop()
		serving.Wait()
	})
	return p
}

func (p *securePort) httpClient(t *testing.T, http2Too bool) *http.Client {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: p.client, ForceAttemptHTTP2: http2Too}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func (p *securePort) post(t *testing.T, client *http.Client, size int) string {
	t.Helper()
	resp, err := client.Post("https://"+p.address+"/x", "application/json", strings.NewReader(strings.Repeat("x", size)))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// A TLS port serves gRPC, HTTP/2 and HTTP/1. In all three, the handler sees the client's certificate.
func TestSecurePort(t *testing.T) {
	p := newSecurePort(t)
	conn, err := grpc.NewClient(p.address, grpc.WithTransportCredentials(credentials.NewTLS(p.client)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil {
		t.Fatal(err)
	}
	if got := p.witness.last(); got != "alice" {
		t.Errorf("gRPC saw %q", got)
	}
	// The body is larger than the flow control windows. So this also tests that the client uses the settings of the actual server.
	for http2Too, want := range map[bool]string{
		false: "HTTP/1.1 /x from alice: 3000000 bytes", true: "HTTP/2.0 /x from alice: 3000000 bytes",
	} {
		client := p.httpClient(t, http2Too)
		for range 2 {
			if got := p.post(t, client, 3_000_000); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

// call sends a gRPC call. Its messages are compressed with the given encoding.
func (p *securePort) call(t *testing.T, client *http.Client, path string, body io.Reader, encoding string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+p.address+path, body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/grpc+proto")
	req.Header.Set("TE", "trailers")
	req.Header.Set("Grpc-Encoding", encoding)
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// A proxy may send a gRPC call on a connection that began with another request.
func TestCallOnConnectionOfHTTP(t *testing.T) {
	p := newSecurePort(t)
	client := p.httpClient(t, true)
	p.post(t, client, 1)
	resp := p.call(t, client, "/grpc.health.v1.Health/Check", bytes.NewReader(make([]byte, 5)), "identity")
	defer resp.Body.Close()
	if _, err := io.ReadAll(resp.Body); err != nil {
		t.Fatal(err)
	}
	if status := resp.Trailer.Get("Grpc-Status"); status != "0" || p.witness.last() != "alice" {
		t.Errorf("status %q, seen %q", status, p.witness.last())
	}
}

// The status of a failed call must arrive in the only frame of the response. gRPC clients ignore a status in the headers if more follows.
func TestErrorOnConnectionOfHTTP(t *testing.T) {
	p := newSecurePort(t)
	client := p.httpClient(t, true)
	for range 100 {
		p.post(t, client, 1)
		resp := p.call(t, client, "/grpc.health.v1.Health/Check", bytes.NewReader(make([]byte, 5)), "unknown")
		resp.Body.Close()
		if status := resp.Header.Get("Grpc-Status"); status != "12" || resp.ContentLength != 0 {
			t.Fatalf("status %q, length %d", status, resp.ContentLength)
		}
	}
}

// If the server ends a stream, the client must receive the status, even if it has not ended its request.
func TestStreamEndedByServer(t *testing.T) {
	p := newSecurePort(t)
	client := p.httpClient(t, true)
	p.post(t, client, 1)
	request, sender := io.Pipe()
	defer time.AfterFunc(10*time.Second, func() { sender.CloseWithError(context.DeadlineExceeded) }).Stop()
	resp := p.call(t, client, "/stall/End", request, "identity")
	body, err := io.ReadAll(resp.Body)
	if status := resp.Trailer.Get("Grpc-Status"); len(body) != 5 || err != nil || status != "0" {
		t.Errorf("received %d bytes, %v, status %q", len(body), err, status)
	}
	sender.Close()
	resp.Body.Close()
}

// endless is a body that counts the bytes that were read from it. It starts with an empty gRPC message.
type endless struct{ read atomic.Int64 }

func (e *endless) Read(p []byte) (int, error) {
	clear(p)
	e.read.Add(int64(len(p)))
	return len(p), nil
}

// If a gRPC call does not consume what its client sends, the client must have to wait, also on a connection that began with another request.
func TestFlowControlOnConnectionOfHTTP(t *testing.T) {
	p := newSecurePort(t)
	client := p.httpClient(t, true)
	p.post(t, client, 1)
	ctx, cancel := context.WithCancel(t.Context())
	body := &endless{}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+p.address+"/stall/Stall", body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/grpc+proto")
	var calling sync.WaitGroup
	calling.Go(func() {
		if resp, err := client.Do(req); err == nil {
			resp.Body.Close()
		}
	})
	for start := time.Now(); body.read.Load() == 0 && time.Since(start) < 30*time.Second; {
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(500 * time.Millisecond) // without flow control, the client would send much more than the limit in this time
	cancel()
	calling.Wait()
	if read := body.read.Load(); read == 0 || read > 16<<20 {
		t.Errorf("the client has sent %d bytes", read)
	}
}

// secureConn represents a connection after its TLS handshake.
type secureConn struct{ net.Conn }

func (secureConn) ConnectionState() tls.ConnectionState { return tls.ConnectionState{} }

type secureListener struct{ net.Listener }

func (l secureListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return secureConn{conn}, nil
}

// dialogue splits a port with terminated TLS. It returns a connection to the port, and the two listeners.
func dialogue(t *testing.T) (client net.Conn, forGRPC, forHTTP net.Listener) {
	t.Helper()
	network := memnet.New(1)
	l, err := network.Host("server").Listen(1)
	if err != nil {
		t.Fatal(err)
	}
	forGRPC, forHTTP = Split(secureListener{l})
	client, err = network.Host("client").Dial(t.Context(), "server:1")
	if err != nil {
		t.Fatal(err)
	}
	return client, forGRPC, forHTTP
}

func begin(framer *http2.Framer, out *bytes.Buffer, contentType string, ackFirst bool) {
	out.WriteString(http2.ClientPreface)
	_ = framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
	if ackFirst {
		_ = framer.WriteSettingsAck()
	}
	var head bytes.Buffer
	encoder := hpack.NewEncoder(&head)
	for _, f := range [][2]string{{":method", "POST"}, {":path", "/x"}, {":scheme", "https"}, {":authority", "a"}, {"content-type", contentType}} {
		_ = encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]})
	}
	half := head.Len() / 2
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: head.Bytes()[:half]})
	_ = framer.WriteContinuation(1, true, head.Bytes()[half:])
	if !ackFirst {
		_ = framer.WriteSettingsAck()
	}
	_ = framer.WriteData(1, true, []byte("body"))
	_ = framer.WriteSettingsAck() // acknowledges the settings of the actual server
}

// The first request determines the protocol. The server for this protocol then reads all bytes of the client, except the acknowledgement of
// the settings that firstRequest has sent. This acknowledgement may arrive before or after the request, and byte by byte.
func TestFirstRequestDecides(t *testing.T) {
	for _, c := range []struct {
		kind     string
		isGRPC   bool
		ackFirst bool
		bytewise bool
	}{
		{"application/grpc", true, true, false},
		{"application/grpc+proto", true, false, true},
		{"application/grpc-web", false, true, true},
		{"application/json", false, false, false},
		{"text/html", false, false, true},
	} {
		t.Run(fmt.Sprintf("%s %t %t", c.kind, c.ackFirst, c.bytewise), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				client, forGRPC, forHTTP := dialogue(t)
				defer client.Close()
				var sent, want, ack bytes.Buffer
				begin(http2.NewFramer(&sent, nil), &sent, c.kind, c.ackFirst)
				_ = http2.NewFramer(&ack, nil).WriteSettingsAck()
				want.Write(bytes.Replace(sent.Bytes(), ack.Bytes(), nil, 1))
				size := sent.Len()
				if c.bytewise {
					size = 1
				}
				for piece := range slices.Chunk(sent.Bytes(), size) {
					if _, err := client.Write(piece); err != nil {
						t.Fatal(err)
					}
				}
				to, other := forHTTP, forGRPC
				if c.isGRPC {
					to, other = forGRPC, forHTTP
				}
				conn, err := to.Accept()
				if err != nil {
					t.Fatal(err)
				}
				got := make([]byte, want.Len())
				if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, want.Bytes()) {
					t.Errorf("the server reads %q, want %q: %v", got, want.Bytes(), err)
				}
				if _, ok := tlsconfig.State(conn); !ok {
					t.Error("the connection has lost its TLS state")
				}
				conn.Close()
				to.Close()
				other.Close()
			})
		})
	}
}

// A gRPC client that connects before its first call receives settings. The connection counts as gRPC after a timeout, or when the client
// sends a ping.
func TestSilentConnectionIsGRPC(t *testing.T) {
	for name, ping := range map[string]bool{"silent": false, "pings": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				client, forGRPC, forHTTP := dialogue(t)
				defer client.Close()
				start := time.Now()
				framer := http2.NewFramer(client, client)
				if _, err := client.Write([]byte(http2.ClientPreface)); err != nil {
					t.Fatal(err)
				}
				_ = framer.WriteSettings()
				if frame, err := framer.ReadFrame(); err != nil || frame.Header().Type != http2.FrameSettings {
					t.Fatalf("%v %v", frame, err)
				}
				_ = framer.WriteSettingsAck()
				want := idleTimeout
				if ping {
					_ = framer.WritePing(false, [8]byte{})
					want = 0
				}
				conn, err := forGRPC.Accept()
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(start); took != want {
					t.Errorf("decided after %s, want %s", took, want)
				}
				_ = conn.SetReadDeadline(time.Now().Add(time.Second))
				if rest, err := io.ReadAll(conn); !errors.Is(err, os.ErrDeadlineExceeded) || bytes.Contains(rest, []byte{4, 1, 0, 0, 0, 0}) {
					t.Errorf("read %q, %v", rest, err)
				}
				conn.Close()
				forGRPC.Close()
				forHTTP.Close()
			})
		})
	}
}

// replay is a connection whose client has sent everything and waits.
type replay struct {
	net.Conn
	sent io.Reader
}

func (r replay) Read(p []byte) (int, error)     { return r.sent.Read(p) }
func (replay) Write(p []byte) (int, error)      { return len(p), nil }
func (replay) SetDeadline(time.Time) error      { return nil }
func (replay) SetReadDeadline(time.Time) error  { return nil }
func (replay) SetWriteDeadline(time.Time) error { return nil }

// The server reads every stream as it was sent, except for one acknowledgement of settings and an incomplete frame at the end.
func FuzzFirstRequest(f *testing.F) {
	for _, kind := range []string{"application/grpc", "text/html"} {
		var sent bytes.Buffer
		begin(http2.NewFramer(&sent, nil), &sent, kind, kind == "text/html")
		f.Add(sent.Bytes())
	}
	f.Add([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x01\x01\x04\x00\x00\x00\x01\xff"))
	f.Add([]byte("PRI /x HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		if len(sent) < len(preface) || string(sent[:len(preface)]) != preface {
			return
		}
		begun, _, err := firstRequest(replay{sent: bytes.NewReader(sent[len(preface):])}, sent[:len(preface):len(preface)])
		if err != nil {
			return
		}
		got, _ := io.ReadAll(begun)
		if want := cutAck(sent); !bytes.HasPrefix(want, got) || len(want)-len(got) > frameHeaderBytes {
			t.Errorf("sent %q, read %q", sent, got)
		}
	})
}

// cutAck removes the first acknowledgement of settings from the bytes that a client has sent. The result must equal the output of
// settledConn.
func cutAck(sent []byte) []byte {
	at := len(http2.ClientPreface)
	for at+frameHeaderBytes <= len(sent) {
		if sent[at+3] == byte(http2.FrameSettings) && sent[at+4]&1 != 0 && bytes.Equal(sent[at:at+3], []byte{0, 0, 0}) {
			return append(bytes.Clone(sent[:at]), sent[at+frameHeaderBytes:]...)
		}
		at += frameHeaderBytes + int(sent[at])<<16 + int(sent[at+1])<<8 + int(sent[at+2])
	}
	return sent
}
