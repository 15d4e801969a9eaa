//go:build linux

package badinput

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// secureMember is a member that requires certificates from clients and peers. It also has a client URL without TLS for
// the test itself.
type secureMember struct {
	*proc.Member
	ca          *certs.Authority
	crl         string
	client      string // address with TLS
	peer, plain string
}

func startSecureMember(t *testing.T, program string) *secureMember {
	t.Helper()
	free := ports.Free(t, 2)
	f := &secureMember{ca: certs.NewAuthority(t, "ca"), crl: filepath.Join(t.TempDir(), "crl.der"),
		client: fmt.Sprintf("127.0.0.1:%d", free[0]), peer: fmt.Sprintf("127.0.0.1:%d", free[1])}
	f.ca.Revoke(t, f.crl)
	own := f.ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}})
	f.Member = proc.Prepare(t, program, "m0", filepath.Join(t.TempDir(), "data"), "https://"+f.peer)
	f.plain = f.ClientURL[len("http://"):]
	f.Append("--listen-client-urls", "https://"+f.client+","+f.ClientURL, "--advertise-client-urls", "https://"+f.client,
		"--cert-file", own.CertFile, "--key-file", own.KeyFile, "--trusted-ca-file", f.ca.CertFile, "--client-cert-auth",
		"--client-crl-file", f.crl,
		"--peer-cert-file", own.CertFile, "--peer-key-file", own.KeyFile, "--peer-trusted-ca-file", f.ca.CertFile,
		"--peer-client-cert-auth", "--peer-crl-file", f.crl, "--peer-cert-allowed-cn", "member")
	f.Restart()
	return f
}

// ask sends one request over a new connection and returns the local address of that connection. With TLS 1.3, the
// handshake succeeds on the client's side before the server has checked the client's certificate. So only the answer
// shows whether the certificate was accepted.
func ask(t *testing.T, address string, config *tls.Config) (from string, err error) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: config, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			from = conn.LocalAddr().String()
		}
		return conn, err
	}}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport, Timeout: patience}).Get("https://" + address + "/version")
	if err != nil {
		return from, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && !strings.Contains(string(text), `"etcdserver":"3.`) {
		err = fmt.Errorf("%s: %q", resp.Status, text)
	}
	return from, err
}

// TestBadCertificates connects with invalid certificates to the client port and the peer port. Neither Upkeep nor etcd
// answers. Upkeep also logs the client's address and the reason.
func TestBadCertificates(t *testing.T) {
	t.Parallel()
	for _, program := range []string{upkeep(t), proc.Peer(t, "etcd")} {
		t.Run(filepath.Base(program), func(t *testing.T) {
			t.Parallel()
			f := startSecureMember(t, program)
			stranger := certs.NewAuthority(t, "ca") // with the same name as the real authority
			here := []string{"127.0.0.1"}
			member := certs.Spec{CommonName: "member", IPs: here}
			good, revoked := f.ca.Issue(t, member), f.ca.Issue(t, member)
			f.ca.Revoke(t, f.crl, revoked)
			with := func(change func(*certs.Spec)) certs.Pair { s := member; change(&s); return f.ca.Issue(t, s) }
			old := f.ca.Client(t, good)
			old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
			forced := f.ca.Client(t)
			other := stranger.Issue(t, member)
			unknown, err := tls.LoadX509KeyPair(other.CertFile, other.KeyFile)
			check(t, err)
			forced.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &unknown, nil }
			for _, c := range []struct {
				what   string
				config *tls.Config
				// client and peer are the reasons that the log must state for a refusal at the client port and at the
				// peer port. They are empty if the certificate is valid.
				client, peer string
			}{
				{"a good one", f.ca.Client(t, good), "", ""},
				{"none", f.ca.Client(t), "didn't provide a certificate", "didn't provide a certificate"},
				{"of another authority of the same name", forced, "unknown authority", "unknown authority"},
				{"expired", f.ca.Client(t, with(func(s *certs.Spec) { s.NotAfter = time.Now().Add(-time.Minute) })), "expired", "expired"},
				{"not valid yet", f.ca.Client(t, with(func(s *certs.Spec) { s.NotAfter = time.Now().Add(15 * time.Hour) })), "not yet valid", "not yet valid"},
				{"for servers alone", f.ca.Client(t, with(func(s *certs.Spec) { s.Usage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })), "incompatible key usage", "incompatible key usage"},
				{"revoked", f.ca.Client(t, revoked), "revoked", "revoked"},
				{"of another name", f.ca.Client(t, with(func(s *certs.Spec) { s.CommonName = "other" })), "", "client certificate authentication failed"},
				{"for another address", f.ca.Client(t, with(func(s *certs.Spec) { s.IPs = []string{"10.1.2.3"} })), "", "does not match"},
				{"with an old protocol", old, "unsupported versions", "unsupported versions"},
			} {
				for address, why := range map[string]string{f.client: c.client, f.peer: c.peer} {
					from, err := ask(t, address, c.config)
					if (err == nil) != (why == "") {
						t.Errorf("%s, at %s: %v", c.what, address, err)
					}
					if why != "" && filepath.Base(program) == "upkeep" {
						f.WaitOutput(`rejected connection.*` + from + `.*` + why)
					}
				}
			}
			noPanic(t, f.Output())
		})
	}
}

// TestWrongProtocolAtThePort sends garbage and plain text to ports with TLS, and a TLS handshake to a port without TLS.
// The member answers or closes these connections at once, and keeps serving other clients. It also logs that it has
// rejected plain text.
func TestWrongProtocolAtThePort(t *testing.T) {
	t.Parallel()
	f := startSecureMember(t, upkeep(t))
	good := f.ca.Client(t, f.ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}}))
	for name, text := range map[string]string{
		"noise":                  strings.Repeat("\x00\xff\x17", 1000),
		"a preface of HTTP/2":    "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
		"an old client's hello":  "\x80\x2e\x01\x03\x01\x00\x15\x00\x00\x00\x10",
		"a record of length 0":   strings.Repeat("\x16\x03\x01\x00\x00", 100),
		"a record that is huge":  "\x16\x03\x01\xff\xff" + strings.Repeat("x", 70_000),
		"a hello that lies":      "\x16\x03\x01\x00\x10\x01\xff\xff\xff\x03\x03" + strings.Repeat("\xff", 9),
		"an alert":               "\x15\x03\x03\x00\x02\x02\x28",
		"data before the shakes": "\x17\x03\x03\x00\x05hello",
	} {
		for _, address := range []string{f.client, f.peer} {
			if answer := send(t, address, text); strings.Contains(answer, "HTTP") {
				t.Errorf("%s, at %s: got the answer %q, want none", name, address, answer)
			}
		}
	}
	for _, address := range []string{f.client, f.peer} {
		answer := send(t, address, "GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
		if !strings.HasPrefix(answer, "HTTP/1.0 400 ") || !strings.Contains(answer, "use https") {
			t.Errorf("plain HTTP at %s: %q", address, answer)
		}
		f.WaitOutput("rejected connection.*first record does not look like a TLS handshake")
	}
	if _, err := ask(t, f.plain, good); err == nil {
		t.Error("a TLS handshake succeeded at a port without TLS")
	}
	for _, address := range []string{f.client, f.peer} {
		if _, err := ask(t, address, good); err != nil {
			t.Errorf("a valid client at %s afterwards: %v", address, err)
		}
	}
	proc.Get(t, f.ClientURL+"/version")
	noPanic(t, f.Output())
}

// send writes text, closes the sending side, and returns everything that arrives until the other side closes the
// connection.
func send(t *testing.T, address, text string) string {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, patience)
	check(t, err)
	defer conn.Close()
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	_, _ = io.WriteString(conn, text) // the server may close the connection before it has received everything
	_ = conn.(*net.TCPConn).CloseWrite()
	answer, err := io.ReadAll(conn)
	if err != nil && os.IsTimeout(err) {
		t.Errorf("%.20q at %s: the server neither answered nor closed the connection", text, address)
	}
	return string(answer)
}

// TestHalfOpenHandshakes opens a thousand connections to each port that send only half of a TLS handshake. They must
// use a limited amount of memory and not affect other clients, and the member must close them after a timeout.
func TestHalfOpenHandshakes(t *testing.T) {
	t.Parallel()
	f := startSecureMember(t, upkeep(t))
	good := f.ca.Client(t, f.ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}}))
	files := func() int {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", f.Pid()))
		check(t, err)
		return len(entries)
	}
	before, idle := residentBytes(t, f.Member), files()
	const each = 1000
	begun := []string{"", "\x16", "\x16\x03\x01\x02\x00", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("r", 300)}
	var conns []net.Conn
	for _, address := range []string{f.client, f.peer} {
		for i := range each {
			conn, err := net.DialTimeout("tcp", address, patience)
			check(t, err)
			defer conn.Close()
			_, err = io.WriteString(conn, begun[i%len(begun)])
			check(t, err)
			conns = append(conns, conn)
			if i%100 == 0 {
				if _, err := ask(t, address, good); err != nil {
					t.Fatalf("a request with %d half-open connections: %v", i, err)
				}
			}
		}
	}
	perConnection := (residentBytes(t, f.Member) - before) / (2 * each)
	t.Logf("%d bytes per half-open handshake", perConnection)
	if perConnection > 256<<10 {
		t.Errorf("a half-open handshake uses %d bytes", perConnection)
	}
	for _, conn := range conns {
		check(t, conn.SetReadDeadline(time.Now().Add(patience)))
		if _, err := io.Copy(io.Discard, conn); err != nil && os.IsTimeout(err) {
			t.Fatal("a connection with an unfinished handshake was not closed")
		}
	}
	wait.Until(t, "the connections to be given back", func() bool { return files() < idle+50 })
	f.WaitOutput("rejected connection.*(deadline exceeded|i/o timeout)")
	noPanic(t, f.Output())
}
