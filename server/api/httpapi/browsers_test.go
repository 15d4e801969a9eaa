package httpapi

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

// pathEcho is a gateway that returns the path of each request.
var pathEcho = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write([]byte(r.URL.Path)) })

func TestOrigins(t *testing.T) {
	some := []string{"http://a.example:80", "https://b.example:8443"}
	for _, c := range []struct {
		origins      []string
		origin, want string
	}{
		{nil, "", "*"},
		{nil, "http://a.example:80", ""},
		{nil, "http://localhost:3000", "http://localhost:3000"},
		{nil, "http://localhost.a.example", ""},
		{[]string{"*"}, "http://a.example:80", "*"},
		{some, "", ""},
		{some, "http://a.example:80", "http://a.example:80"},
		{some, "https://b.example:8443", "https://b.example:8443"},
		{some, "http://a.example", "http://a.example"},
		{some, "http://A.example:80", ""},
		{[]string{}, "http://a.example:80", ""},
	} {
		handler := ClientHandler(Config{State: &fakeState{}, Origins: c.origins})
		for _, method := range []string{http.MethodGet, http.MethodOptions} {
			request := httptest.NewRequest(method, "http://member/version", nil)
			request.Header.Set("Origin", c.origin)
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, request)
			if got := recorder.Header().Get("Access-Control-Allow-Origin"); got != c.want || recorder.Code != http.StatusOK {
				t.Errorf("%s from %q, allowed %v: %d %q, want %q", method, c.origin, c.origins, recorder.Code, got, c.want)
			}
			if methods := recorder.Header().Get("Access-Control-Allow-Methods"); (methods != "") != (c.want != "") {
				t.Errorf("%s from %q, allowed %v: methods %q", method, c.origin, c.origins, methods)
			}
		}
	}
}

// Browsers let any page open a websocket or send a POST, so the server must refuse pages that may not call the API.
func TestCallsOfPages(t *testing.T) {
	some := []string{"http://a.example:80"}
	for _, c := range []struct {
		origins []string
		origin  string
		want    int
	}{
		{nil, "http://evil.example", 403},
		{[]string{"*"}, "http://evil.example", 200},
		{some, "http://a.example:80", 200},
		{some, "http://member", 200},
		{some, "", 200},
		{some, "http://evil.example", 403},
		{some, "null", 403},
	} {
		for method, upgrade := range map[string]string{http.MethodGet: "websocket", http.MethodPost: ""} {
			request := httptest.NewRequest(method, "http://member/v3/watch", nil)
			request.Header.Set("Upgrade", upgrade)
			request.Header.Set("Origin", c.origin)
			recorder := httptest.NewRecorder()
			ClientHandler(Config{State: &fakeState{}, Origins: c.origins, Gateway: pathEcho}).ServeHTTP(recorder, request)
			if recorder.Code != c.want {
				t.Errorf("%s from %q, allowed %v: %d, want %d", method, c.origin, c.origins, recorder.Code, c.want)
			}
		}
	}
}

// The console comes from the member itself, unless a foreign name was made to lead there.
func TestOwnPages(t *testing.T) {
	handler := ClientHandler(Config{State: &fakeState{}, Names: []string{"db.example"}, Gateway: pathEcho})
	for _, c := range []struct {
		origin, host, site string
		want               int
	}{
		{"http://10.0.0.1:2379", "10.0.0.1:2379", "", 200},
		{"http://[fd00::1]:2379", "[fd00::1]:2379", "", 200},
		{"http://m1:2379", "m1:2379", "", 200},
		{"http://m1.internal:2379", "m1.internal:2379", "", 200},
		{"http://db.example:2379", "db.example:2379", "", 200},
		{"https://any.example", "any.example", "same-origin", 200},
		{"https://proxy.example", "m1:2379", "same-origin", 200},
		{"http://news.example:2379", "news.example:2379", "", 403},
		{"http://news.example.:2379", "news.example.:2379", "", 403},
		{"http://m1:8080", "m1:2379", "", 403},
		{"https://blog.db.example", "db.example", "same-site", 403},
	} {
		request := httptest.NewRequest(http.MethodPost, "http://"+c.host+"/v3/kv/range", nil)
		request.Header.Set("Origin", c.origin)
		request.Header.Set("Sec-Fetch-Site", c.site)
		recorder := httptest.NewRecorder()
		handler.ServeHTTP(recorder, request)
		if recorder.Code != c.want {
			t.Errorf("%+v: %d", c, recorder.Code)
		}
	}
}

func TestWebsocketAtAPublicName(t *testing.T) {
	for agent, want := range map[string]int{"": 200, "Python/3.13 websockets": 200, "Mozilla/5.0": 403} {
		request := httptest.NewRequest(http.MethodGet, "http://upkeep.shop.svc:2379/v3/watch", nil)
		request.Header = http.Header{
			"Origin": {"http://upkeep.shop.svc:2379"}, "Upgrade": {"websocket"}, "User-Agent": {agent},
		}
		recorder := httptest.NewRecorder()
		ClientHandler(Config{State: &fakeState{}, Gateway: pathEcho}).ServeHTTP(recorder, request)
		if recorder.Code != want {
			t.Errorf("%q: %d, want %d", agent, recorder.Code, want)
		}
	}
}

func TestHosts(t *testing.T) {
	some := []string{"Good.example", "::1", "127.0.0.1"}
	for _, c := range []struct {
		hosts []string
		host  string
		tls   bool
		want  int
	}{
		{nil, "anything", false, 200},
		{some, "Good.example", false, 200},
		{some, "Good.example:99", false, 200},
		{some, "good.example", false, 421},
		{some, "127.0.0.1:2379", false, 200},
		{some, "[::1]:2379", false, 200},
		{some, "evil.example", false, 421},
		{some, "", false, 421},
		{some, "evil.example", true, 200},
	} {
		config := Config{State: &fakeState{}, Counters: newCounters(), Hosts: c.hosts, Gateway: pathEcho}
		handler := ClientHandler(config)
		for _, path := range []string{"/version", "/v3/kv/range", "/v3beta/kv/range"} {
			request := httptest.NewRequest(http.MethodGet, path, nil)
			request.Host = c.host
			if c.tls {
				request.TLS = &tls.ConnectionState{}
			}
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, request)
			if recorder.Code != c.want {
				t.Errorf("%s to %q (TLS %v), known %v: %d, want %d", path, c.host, c.tls, c.hosts, recorder.Code, c.want)
			}
			if text := recorder.Body.String(); c.want == 421 && !(strings.Contains(text, "CVE-2018-5702") && strings.Contains(text, "--host-whitelist "+cmdline.Word(c.host)) || c.host != "" && strings.Contains(c.host, ":")) {
				t.Errorf("%s to %q: %s", path, c.host, text)
			}
		}
	}
	// The ports for metrics and peers accept all host names.
	request := httptest.NewRequest(http.MethodGet, "http://evil.example/health", nil)
	recorder := httptest.NewRecorder()
	MetricsHandler(Config{State: &fakeState{}, Counters: newCounters(), Hosts: some}).ServeHTTP(recorder, request)
	if recorder.Code != 200 {
		t.Errorf("metrics port: %d", recorder.Code)
	}
}

func TestGatewayPaths(t *testing.T) {
	for _, c := range []struct {
		path      string
		code      int
		body      string
		noGateway bool
	}{
		{path: "/v3/kv/range", code: 200, body: "/v3/kv/range"},
		{path: "/v3beta/kv/range", code: 200, body: "/v3/kv/range"},
		{path: "/v3beta/v3beta/kv/range", code: 200, body: "/v3/v3beta/kv/range"},
		{path: "/v3", code: 307},
		{path: "/v3beta", code: 404},
		{path: "/v3alpha/kv/range", code: 404},
		{path: "/v3/kv/range", code: 404, noGateway: true},
		{path: "/v3beta/kv/range", code: 404, noGateway: true},
		{path: "/v3", code: 404, noGateway: true},
	} {
		config := Config{State: &fakeState{}, Gateway: pathEcho}
		if c.noGateway {
			config.Gateway = nil
		}
		recorder := httptest.NewRecorder()
		ClientHandler(config).ServeHTTP(recorder, httptest.NewRequest(http.MethodPost, c.path, nil))
		if recorder.Code != c.code || c.body != "" && recorder.Body.String() != c.body {
			t.Errorf("POST %s: %d %q, want %d %q", c.path, recorder.Code, recorder.Body, c.code, c.body)
		}
	}
}
