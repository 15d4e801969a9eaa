package control

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// fakeCluster has one member that serves clients and one that is paused.
type fakeCluster struct{ url string }

func (f fakeCluster) Members(context.Context) ([]Member, error) {
	return []Member{{Number: 1, Name: "m1", State: "serving", ClientURL: f.url}, {Number: 2, Name: "m2", State: "paused", ClientURL: f.url}}, nil
}

func (fakeCluster) Command(_ context.Context, line string) (string, error) {
	if line == "kill 1" {
		return "", nil
	}
	return "", errors.New("m9 does not exist")
}

func (fakeCluster) Recording(_ context.Context, after int) (any, error) {
	return map[string]int{"first": after + 1}, nil
}

func (fakeCluster) Hold(_ context.Context, say func(string)) error {
	say("")
	return nil
}

// held is a cluster whose time stands still until ctx ends.
type held struct {
	fakeCluster
	ended chan error
}

func (h held) Hold(ctx context.Context, say func(string)) error {
	say("held")
	<-ctx.Done()
	h.ended <- ctx.Err()
	return nil
}

// TestHold checks that a hold ends when the page closes its connection.
func TestHold(t *testing.T) {
	cluster := held{ended: make(chan error, 1)}
	server := httptest.NewServer(Config{Cluster: cluster, Token: "right"}.Handler())
	defer server.Close()
	r, err := http.NewRequest(http.MethodPost, server.URL+"/cluster/hold", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set(TokenHeader, "right")
	response, err := server.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(response.Body).ReadString('\n')
	if line != "{\"text\":\"held\"}\n" || err != nil {
		t.Errorf("the response begins with %q, %v", line, err)
	}
	select {
	case <-cluster.ended:
		t.Error("the hold has ended, although the page still reads the response")
	case <-time.After(20 * time.Millisecond):
	}
	response.Body.Close()
	<-cluster.ended
}

func newConsole(t *testing.T) http.Handler {
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Access-Control-Allow-Origin", "*")
		fmt.Fprintf(w, "%s %s %s token=%q origin=%q user=%q", r.Method, r.URL, body, r.Header.Get(TokenHeader), r.Header.Get("Origin"), r.Header.Get("Authorization"))
	}))
	t.Cleanup(member.Close)
	lab := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "lab ", r.URL.Path) })
	return Config{Cluster: fakeCluster{member.URL}, Token: "right", Lab: lab}.Handler()
}

func ask(handler http.Handler, method, path, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Host = "127.0.0.1:4000"
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			r.Host = header[i+1]
		}
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w
}

// TestToken checks that requests without the token can load the page, but can neither read data nor control the
// cluster.
func TestToken(t *testing.T) {
	console := newConsole(t)
	for _, path := range []string{"/", "/settings.json", "/main.js"} {
		if w := ask(console, "GET", path, ""); w.Code != 200 {
			t.Errorf("%s without a token: %d", path, w.Code)
		}
	}
	for _, c := range []struct{ method, path, body string }{
		{"GET", "/cluster", ""}, {"POST", "/cluster/command", `{"command":"kill 1"}`}, {"POST", "/members/1/v3/kv/range", "{}"},
		{"GET", "/recording", ""}, {"POST", "/cluster/hold", ""}, {"GET", "/lab", ""}, {"POST", "/lab/run", "{}"}, {"POST", "/streams/a", "{}"},
	} {
		for token, want := range map[string]int{"": 401, "wrong": 401, "righ": 401, "right": 200} {
			if w := ask(console, c.method, c.path, c.body, TokenHeader, token); w.Code != want {
				t.Errorf("%s with the token %q: %d, want %d", c.path, token, w.Code, want)
			}
		}
	}
}

// TestOnlyLocal checks that the console refuses requests for other host names, as used in DNS rebinding, and requests
// from other pages, even if they have the right token.
func TestOnlyLocal(t *testing.T) {
	console := newConsole(t)
	for _, c := range []struct {
		host, origin string
		want         int
	}{
		{"127.0.0.1:4000", "", 200}, {"localhost:5", "", 200}, {"[::1]:4000", "", 200}, {"localhost", "http://localhost", 200},
		{"127.0.0.1:4000", "http://127.0.0.1:4000", 200},
		{"rebound.example:4000", "", 421}, {"rebound.example:4000", "http://rebound.example:4000", 421}, {"127.0.0.1.example", "", 421}, {"", "", 421},
		{"127.0.0.1:4000", "http://127.0.0.1:4001", 403}, {"127.0.0.1:4000", "https://a.example", 403}, {"127.0.0.1:4000", "null", 403},
	} {
		for _, path := range []string{"/", "/cluster", "/members/1/v3/kv/range"} {
			if w := ask(console, "GET", path, "", "Host", c.host, "Origin", c.origin, TokenHeader, "right"); w.Code != c.want {
				t.Errorf("%s at %q from %q: %d, want %d", path, c.host, c.origin, w.Code, c.want)
			}
		}
	}
}

func TestForward(t *testing.T) {
	console := newConsole(t)
	w := ask(console, "POST", "/members/1/v3/kv/range?a=b", `{"key":"a"}`, TokenHeader, "right", "Authorization", "user", "Origin", "http://127.0.0.1:4000")
	if got, want := w.Body.String(), `POST /v3/kv/range?a=b {"key":"a"} token="" origin="" user="user"`; got != want || w.Header().Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("the member got %s, want %s; headers %v", got, want, w.Header())
	}
	for path, want := range map[string]int{
		"/members/2/v3/kv/range": 502, "/members/3/v3/kv/range": 404, "/members/1/metrics": 404, "/members/1/v3/../debug/vars": 307,
	} {
		if w := ask(console, "POST", path, "{}", TokenHeader, "right"); w.Code != want {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, want)
		}
	}
}

func TestCommands(t *testing.T) {
	console := newConsole(t)
	for body, want := range map[string]int{
		`{"command":"kill 1"}`: 200, `{"command":"kill 9"}`: 409, `kill 1`: 400, `{"command":"` + strings.Repeat("a", 5000) + `"}`: 400,
	} {
		if w := ask(console, "POST", "/cluster/command", body, TokenHeader, "right"); w.Code != want {
			t.Errorf("%.40s: %d %s, want %d", body, w.Code, w.Body, want)
		}
	}
}

// TestStall checks that the console does not read a stalled response from the member until the stall ends.
func TestStall(t *testing.T) {
	console := newConsole(t)
	stall := func(body string) {
		t.Helper()
		if w := ask(console, "POST", "/streams/a", body, TokenHeader, "right"); w.Code != 200 {
			t.Errorf("%s: %d %s", body, w.Code, w.Body)
		}
	}
	stall(`{"stalled":true}`)
	came := make(chan string)
	go func() {
		came <- ask(console, "POST", "/members/1/v3/watch", "{}", TokenHeader, "right", StreamHeader, "a").Body.String()
	}()
	if w := ask(console, "POST", "/members/1/v3/watch", "{}", TokenHeader, "right", StreamHeader, "b"); !strings.Contains(w.Body.String(), "/v3/watch") {
		t.Errorf("the stall also affects another stream: %s", w.Body)
	}
	select {
	case text := <-came:
		t.Errorf("a stalled stream delivered %s", text)
	case <-time.After(50 * time.Millisecond):
		stall(`{"stalled":false}`)
		if text := <-came; !strings.Contains(text, "/v3/watch") {
			t.Errorf("after the stall, the stream delivered %q", text)
		}
	}
}

func TestRecording(t *testing.T) {
	console := newConsole(t)
	if w := ask(console, "GET", "/recording?after=6", "", TokenHeader, "right"); w.Code != 200 || w.Body.String() != "{\"first\":7}\n" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := ask(console, "GET", "/recording?after=x", "", TokenHeader, "right"); w.Code != 400 {
		t.Errorf("a number that is none: %d %s", w.Code, w.Body)
	}
	without := Config{Cluster: struct{ Cluster }{fakeCluster{}}, Token: "right"}.Handler()
	if w := ask(without, "GET", "/recording", "", TokenHeader, "right"); w.Code != 404 {
		t.Errorf("a cluster that records nothing: %d %s", w.Code, w.Body)
	}
}

// lateBody is the body of a request. It delays each read after its end until answered is closed, as a busy machine may do.
type lateBody struct {
	io.ReadCloser
	ended    bool
	answered <-chan struct{}
}

func (b *lateBody) Read(p []byte) (int, error) {
	if b.ended {
		<-b.answered
	}
	n, err := b.ReadCloser.Read(p)
	b.ended = err != nil
	return n, err
}

// TestStreamSurvivesLateRead checks that a stream continues if its first message arrives while the proxy is still busy with the request.
func TestStreamSurvivesLateRead(t *testing.T) {
	answered := make(chan struct{})
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, "first ")
		w.(http.Flusher).Flush()
		<-answered
		time.Sleep(100 * time.Millisecond) // lets a late read end the connection
		fmt.Fprint(w, "second")
	}))
	defer member.Close()
	handler := Config{Cluster: fakeCluster{member.URL}, Token: "right"}.Handler()
	console := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		late := r.Clone(r.Context())
		late.Body = &lateBody{ReadCloser: r.Body, answered: answered}
		handler.ServeHTTP(w, late)
	}))
	defer console.Close()
	request, err := http.NewRequestWithContext(t.Context(), "POST", console.URL+"/members/1/v3/watch", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set(TokenHeader, "right")
	response, err := console.Client().Do(request)
	close(answered)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || string(text) != "first second" {
		t.Errorf("the stream delivered %q and ended with %v", text, err)
	}
}

// busy is a cluster in virtual time while a command runs.
type busy struct{ fakeCluster }

func (busy) Members(ctx context.Context) ([]Member, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestBusy checks that the page is told to repeat its requests while a command runs.
func TestBusy(t *testing.T) {
	console := Config{Cluster: busy{}, Token: "right", Patience: time.Millisecond}.Handler()
	for method, path := range map[string]string{"GET": "/cluster", "POST": "/members/1/v3/kv/put"} {
		if w := ask(console, method, path, "", TokenHeader, "right"); w.Header().Get(BusyHeader) == "" {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
