package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The gateway must not connect to the member before a request needs the member. A request for the
// OpenAPI description does not need it.
func TestCostsNothingUnused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		response, err := w.client.Get("http://member" + OpenAPIPath)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if w.gateway.conn != nil || w.gateway.handler != nil || w.dialed != 0 {
			t.Errorf("before the first request: connection %v, handler %v, dialed %d times", w.gateway.conn, w.gateway.handler, w.dialed)
		}
		for range 3 {
			if code, text := w.post("/v3/kv/range", `{"key":"Zm9v"}`); code != 200 {
				t.Fatalf("%d %s", code, text)
			}
		}
		if w.dialed != 1 {
			t.Errorf("dialed %d times for three requests, want once", w.dialed)
		}
	})
}

// Calls must use etcd's names, and contain the token of the client.
func TestCallsAsEtcds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		request, _ := http.NewRequestWithContext(t.Context(), "POST", "http://member/v3/maintenance/defrag", nil)
		request.Header.Set("Authorization", "the token")
		response, err := w.client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		if got, want := strings.ReplaceAll(string(text), ", ", ","), `{"header":{"cluster_id":"18446744073709551615"},"hash":4294967295}`; got != want {
			t.Errorf("response %s, want %s", got, want)
		}
		if got, want := fmt.Sprint(w.member.calls), "[/etcdserverpb.Maintenance/Hash /etcdserverpb.Maintenance/Defragment]"; got != want {
			t.Errorf("calls %s, want %s", got, want)
		}
		if !slices.Equal(w.member.token, []string{"the token"}) {
			t.Errorf("token %q", w.member.token)
		}
		w.member.failure = status.Error(codes.FailedPrecondition, "no room")
		if code, text := w.post("/v3/maintenance/defrag", ""); code != 400 || text != `{"code":9,"message":"no room"}` {
			t.Errorf("failed defragmentation: %d %s", code, text)
		}
	})
}

// The HTTP library of Perl asks for trailers in every request, and fails if a response has one.
func TestErrorHasNoTrailer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.member.failure = status.Error(codes.FailedPrecondition, "no room")
		request, _ := http.NewRequestWithContext(t.Context(), "POST", "http://member/v3/maintenance/defragment", nil)
		request.Header.Set("TE", "trailers")
		response, err := w.client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		if !strings.Contains(string(text), "no room") || len(response.Trailer) > 0 {
			t.Errorf("response %s with the trailers %v", text, response.Trailer)
		}
	})
}

func create(key string) string {
	return `{"create_request":{"key":"` + base64.StdEncoding.EncodeToString([]byte(key)) + `"}}`
}

func TestSizes(t *testing.T) {
	const tooLarge = `"code":8,"message":"http: received message larger than max (4000 bytes)"`
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{MaxMessageBytes: 1000})
		for size, want := range map[int]int{1000: 200, 3900: 200, 4100: 429, 1 << 20: 429} {
			body := `{"key":"` + strings.Repeat("x", size) + `"}`
			if code, text := w.post("/v3/kv/range", body); code != want || want == 429 && text != "{"+tooLarge+"}" {
				t.Errorf("%d bytes: %d %s, want %d", size, code, text, want)
			}
		}
		// The error of a call must not be replaced by that for large messages if the message has exactly the maximum size.
		if code, text := w.post("/v3/kv/range", fmt.Sprintf("%4000s", "{}")); code != 400 || !strings.Contains(text, "key is not provided") {
			t.Errorf("invalid request of the maximum size: %d %s", code, text)
		}
		// In a stream, the limit applies to each message, and not to their sum.
		sender, response := w.stream("/v3/watch")
		lines := bufio.NewScanner(response.Body)
		for i := range 20 {
			key := fmt.Sprintf("%01500d", i)
			if _, err := io.WriteString(sender, create(key)); err != nil {
				t.Fatal(err)
			}
			if !lines.Scan() || !strings.Contains(lines.Text(), key) {
				t.Fatalf("message %d: %q, %v", i, lines.Text(), lines.Err())
			}
		}
		go func() {
			_, _ = io.WriteString(sender, create(strings.Repeat("x", 10_000))) // ignore the error, because the gateway stops reading early
			sender.Close()
		}()
		if !lines.Scan() || !strings.Contains(strings.ReplaceAll(lines.Text(), ", ", ","), tooLarge) {
			t.Errorf("response to a large message: %q, %v", lines.Text(), lines.Err())
		}
		if lines.Scan() {
			t.Errorf("response after the error: %q", lines.Text())
		}
		response.Body.Close()
	})
}

// stream starts a request. The caller writes its body.
func (w *world) stream(path string) (*io.PipeWriter, *http.Response) {
	w.t.Helper()
	reader, writer := io.Pipe()
	request, err := http.NewRequestWithContext(w.t.Context(), "POST", "http://member"+path, reader)
	if err != nil {
		w.t.Fatal(err)
	}
	go func() { _, _ = io.WriteString(writer, create("first")) }()
	response, err := w.client.Do(request)
	if err != nil {
		w.t.Fatal(err)
	}
	line, err := bufio.NewReader(response.Body).ReadString('\n')
	if err != nil || !strings.Contains(line, "first") {
		w.t.Fatalf("first response in the stream: %q, %v", line, err)
	}
	return writer, response
}

// Malformed requests must get an error at once, including those in streams.
func TestMalformed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		for _, c := range []struct{ path, body, want string }{
			{"/v3/kv/range", `{`, "unexpected EOF"},
			{"/v3/kv/range", `{"key":1}`, "invalid value for bytes field key: 1"},
			{"/v3/kv/range", `{"key":"%"}`, "invalid value for bytes field key"},
			{"/v3/kv/range", `[]`, "unexpected token ["},
			{"/v3/kv/range", `key=1`, "invalid character 'k'"},
			{"/v3/kv/range", "\x00\xff", "invalid character"},
			{"/v3/kv/range", strings.Repeat(`{"a":`, 20_000), "exceeded max depth"},
			{"/v3/watch", `{`, "Failed to decode request: unexpected EOF"},
			{"/v3/watch", `{"create_request":1}`, "Failed to decode request"},
			{"/v3/watch", `[]`, "Failed to decode request"},
			{"/v3/watch", "\x00\xff", "Failed to decode request: invalid character"},
			{"/v3/snapshot/save", `{`, "unexpected EOF"},
			{"/v3/snapshot/save", `[]`, "unexpected token ["},
			{"/v3/maintenance/defrag", `{`, "unexpected EOF"},
		} {
			start := time.Now()
			code, text := w.post(c.path, c.body)
			text = strings.ReplaceAll(text, "\u00a0", " ")
			if code != 400 || !strings.Contains(text, `"code":3`) || !strings.Contains(text, c.want) {
				t.Errorf("%s %.20q: %d %s, want 400 with %q", c.path, c.body, code, text, c.want)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("%s %.20q: the response took %v, want no delay", c.path, c.body, took)
			}
		}
		w.member.mu.Lock()
		defer w.member.mu.Unlock()
		// Only the four requests to /v3/watch may reach the member, because their calls start
		// before the first message is decoded.
		if len(w.member.calls) > 4 {
			t.Errorf("the malformed requests reached the member: %v", w.member.calls)
		}
	})
}

// A large body has a decoder of its own, and must get the same response as a small one.
func TestLargeBodyIsDecodedLikeSmall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		spaces := strings.Repeat(" ", 2*largeBodyBytes)
		for _, body := range []string{
			``, `null`, `{`, `{"key":"YQ=="`, `[]`, `key=1`, `{"key":1}`, `{"key":"YQ==",}`, `{"key":"YQ=="}`,
			`{"key":"YQ==","unknown":[{}]}`, `{"key":"YQ=="} rest`, `{"key":"YQ=="}{"key":"YWI="}`,
			`{"key":"YQ==","limit":1e}`, `{"key":"YQ==","unknown":[0.5E-]}`, `{"key":"YQ==","limit":1e1}`,
		} {
			wantCode, want := w.post("/v3/kv/range", body)
			if code, got := w.post("/v3/kv/range", body+spaces); code != wantCode || got != want {
				t.Errorf("%s: %d %s, want %d %s", body, code, got, wantCode, want)
			}
		}
	})
}

// If a client stops sending a body, its request must time out. A stream without messages must stay open.
func TestHalfOpen(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{BodyTimeout: time.Minute})
		conn := w.listener.Dial()
		start := time.Now()
		if _, err := io.WriteString(conn, "POST /v3/kv/range HTTP/1.1\r\nHost: m\r\nContent-Length: 100\r\n\r\n{\"key\":"); err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(conn)
		if took := time.Since(start); err != nil || took < time.Minute || took > 2*time.Minute {
			t.Errorf("the request ended after %v, error %v", took, err)
		}
		if !strings.HasPrefix(string(answer), "HTTP/1.1 400 ") || !strings.Contains(string(answer), "timeout") {
			t.Errorf("response %s", answer)
		}
		conn.Close()

		sender, response := w.stream("/v3/watch")
		time.Sleep(24 * time.Hour)
		if _, err := io.WriteString(sender, create("later")); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(response.Body).ReadString('\n'); err != nil || !strings.Contains(line, "later") {
			t.Errorf("after a day: %q, %v", line, err)
		}
		sender.Close()
		response.Body.Close()

		// The timeout applies only to the body, and not to the response.
		if code, _ := w.post("/v3/kv/range", `{"key":"Zm9v"}`); code != 200 {
			t.Errorf("request after the timeout: status %d", code)
		}
	})
}

// Thousands of streams share one connection to the member, and end when the gateway is closed.
func TestManyStreams(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		streams := 2000
		if virtual.RaceDetector { // its cost grows with the square of the number of goroutines
			streams = 300
		}
		for range streams {
			conn := w.listener.Dial()
			t.Cleanup(func() { conn.Close() })
			request := create("first")
			if _, err := fmt.Fprintf(conn, "POST /v3/watch HTTP/1.1\r\nHost: m\r\nContent-Length: 100000\r\n\r\n%s", request); err != nil {
				t.Fatal(err)
			}
			if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || !strings.HasPrefix(line, "HTTP/1.1 200") {
				t.Fatalf("%q, %v", line, err)
			}
			go func() { _, _ = io.Copy(io.Discard, conn) }()
		}
		if w.dialed != 1 {
			t.Errorf("dialed %d times for %d streams, want once", w.dialed, streams)
		}
		if code, text := w.post("/v3/kv/range", `{"key":"Zm9v"}`); code != 200 {
			t.Errorf("request while the streams are open: %d %s", code, text)
		}
		w.gateway.Close() // returns only when all streams have ended
		if code, text := w.post("/v3/kv/range", `{"key":"Zm9v"}`); code != 503 || text != `{"code":14,"message":"etcdserver: server stopped"}` {
			t.Errorf("after Close: %d %s", code, text)
		}
	})
}

func TestCloseBeforeUse(t *testing.T) {
	g := New(Config{Dial: nil})
	g.Close()
	recorder := httptest.NewRecorder()
	if g.ServeHTTP(recorder, httptest.NewRequest("POST", "/v3/kv/range", nil)); recorder.Code != 503 {
		t.Errorf("%d %s", recorder.Code, recorder.Body)
	}
}

// The response contains the whole snapshot, and its length in the header. If the snapshot is incomplete, the client must notice it.
func TestSave(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		sum := strings.Repeat("s", 32)
		w.member.blobs = []string{"first,", "second", sum}
		response, err := w.client.Post("http://member/v3/snapshot/save", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		whole, err := io.ReadAll(response.Body)
		if err != nil || string(whole) != "first,second"+sum || response.ContentLength != 12+32 ||
			response.Header.Get("Content-Type") != "application/octet-stream" {
			t.Errorf("%q of %d bytes, %v, %v", whole, response.ContentLength, response.Header, err)
		}
		w.member.failure = status.Error(codes.Unavailable, "disk on fire")
		for _, blobs := range [][]string{{"first,", "second", sum}, {"first,", "second"}} {
			w.member.blobs = blobs
			if response, err = w.client.Post("http://member/v3/snapshot/save", "", nil); err == nil {
				_, err = io.ReadAll(response.Body)
			}
			if err == nil {
				t.Errorf("no error for an incomplete snapshot of %d messages", len(blobs))
			}
		}
		w.member.blobs = nil
		if code, text := w.post("/v3/snapshot/save", "{}"); code != 503 || text != `{"code":14,"message":"disk on fire"}` {
			t.Errorf("no snapshot: %d %s", code, text)
		}
	})
}

// If users are authenticated by the common names in their certificates, requests with such a certificate must be refused.
func TestCommonName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		count := false
		w := newWorld(t, Config{IgnoresCommonName: func() bool { return count }})
		for _, c := range []struct {
			count bool
			name  string
			want  int
		}{{false, "", 200}, {false, "root", 200}, {true, "", 200}, {true, "root", 400}} {
			count = c.count
			request := httptest.NewRequest("POST", "/v3/kv/range", strings.NewReader(`{"key":"Zm9v"}`)).WithContext(context.Background())
			request.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Subject: pkix.Name{CommonName: c.name}}}}
			recorder := httptest.NewRecorder()
			w.gateway.ServeHTTP(recorder, request)
			if recorder.Code != c.want || c.want == 400 && recorder.Body.String() != commonNameRefused+"\n" {
				t.Errorf("%+v: %d %s", c, recorder.Code, recorder.Body)
			}
		}
	})
}

// counted records the memory that requests reserve and release.
type counted struct{ reserved, released []int64 }

func (c *counted) Reserve(_ context.Context, _ any, bytes int64) (func(), error) {
	c.reserved = append(c.reserved, bytes)
	return func() { c.released = append(c.released, bytes) }, nil
}

// Large bodies must reserve memory before they are read. This includes chunked bodies, whose length
// is unknown. Small bodies need no reservation.
func TestLargeBodiesReserveMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &counted{}
		w := newWorld(t, Config{Requests: memory, MaxMessageBytes: 1 << 20})
		for _, size := range []int{10, largeBodyBytes} {
			text := `{"key":"` + strings.Repeat("k", size) + `"}`
			for _, body := range []io.Reader{strings.NewReader(text), io.MultiReader(strings.NewReader(text))} {
				response, err := w.client.Post("http://member/v3/kv/range", "application/json", body)
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
				if response.StatusCode != http.StatusOK {
					t.Errorf("%d bytes: %s", size, response.Status)
				}
			}
		}
		want := fmt.Sprint([]int64{bodyCopies * (largeBodyBytes + int64(len(`{"key":""}`))), bodyCopies << 20})
		if fmt.Sprint(memory.reserved) != want || fmt.Sprint(memory.released) != want {
			t.Errorf("reserved %v and released %v, want %v", memory.reserved, memory.released, want)
		}
	})
}

// A large message in a stream must wait for memory, too. The client must then send the rest within the timeout, which does not apply to
// the pauses between messages.
func TestLargeMessagesInStreams(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &shortage{asked: make(chan int64, 1), free: make(chan struct{})}
		w := newWorld(t, Config{Requests: memory, MaxMessageBytes: 1 << 20, BodyTimeout: time.Minute})
		key := strings.Repeat("k", 2*largeBodyBytes)
		begin := func(text string) (*io.PipeWriter, *http.Response) {
			sender, response := w.stream("/v3/watch")
			t.Cleanup(func() { sender.Close() })
			sent := make(chan error, 1)
			go func() {
				_, err := io.WriteString(sender, text)
				sent <- err
			}()
			synctest.Wait()
			if len(memory.asked) != 1 || len(sent) != 0 {
				t.Fatalf("without memory: reserved %v, received the message %v", len(memory.asked) == 1, len(sent) == 1)
			}
			<-memory.asked
			return sender, response
		}
		sender, response := begin(create(key))
		memory.free <- struct{}{}
		lines := bufio.NewReader(response.Body)
		if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, key) {
			t.Errorf("response to a large message: %d bytes, %v", len(line), err)
		}
		time.Sleep(time.Hour)
		if _, err := io.WriteString(sender, create("later")); err != nil {
			t.Fatal(err)
		}
		if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, "later") {
			t.Errorf("response after an hour: %q, %v", line, err)
		}
		response.Body.Close()

		_, response = begin(create(key)[:len(key)])
		start := time.Now()
		memory.free <- struct{}{}
		if text, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(text), "timeout") || time.Since(start) != time.Minute {
			t.Errorf("the client stopped in the middle of a message: after %v, %s, %v", time.Since(start), text, err)
		}

		_, response = begin(create(key)) // still waits for memory when the gateway is closed
		defer response.Body.Close()
	})
}

// A stream may stay open for months. It must not keep the memory for a large message that it has already received.
func TestStreamReleasesMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &counted{}
		w := newWorld(t, Config{Requests: memory, MaxMessageBytes: 1 << 20})
		sender, response := w.stream("/v3/watch")
		defer response.Body.Close()
		defer sender.Close()
		lines := bufio.NewReader(response.Body)
		for i := range 3 {
			keys := []string{strings.Repeat("k", 2*largeBodyBytes), "next", "last"}
			if _, err := io.WriteString(sender, create(keys[0])+create(keys[1])+create(keys[2])); err != nil {
				t.Fatal(err)
			}
			for _, key := range keys {
				if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, key) {
					t.Fatalf("response to %.10s: %d bytes, %v", key, len(line), err)
				}
			}
			synctest.Wait()
			if len(memory.reserved) != i+1 || len(memory.released) != i+1 {
				t.Errorf("after %d large messages: reserved %v, released %v", i+1, memory.reserved, memory.released)
			}
		}
	})
}

// refusal is a Requests that has no memory.
type refusal struct{}

func (refusal) Reserve(context.Context, any, int64) (func(), error) {
	return nil, errors.New("no memory")
}

// A body that has already arrived must not reserve memory for more.
func TestBodyAtTheLimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		memory := &counted{}
		w := newWorld(t, Config{Requests: memory})
		text := `{"key":"Zm9v"}`
		if code, answer := w.post("/v3/kv/range", strings.Repeat(" ", largeBodyBytes-len(text))+text); code != 200 || len(memory.reserved) != 0 {
			t.Errorf("%d %s, reserved %v", code, answer, memory.reserved)
		}
	})
}

// If there is no memory for a request, the response must be an error.
func TestNoMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{Requests: refusal{}})
		if code, text := w.post("/v3/kv/range", `{"key":"`+strings.Repeat("k", largeBodyBytes)+`"}`); code != 500 || !strings.Contains(text, "no memory") {
			t.Errorf("%d %s", code, text)
		}
	})
}
