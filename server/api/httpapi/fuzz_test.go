package httpapi

import (
	"bufio"
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
)

// FuzzPlainRequests: every HTTP request, whatever its method, path, query and headers, gets a response that is not an internal error.
func FuzzPlainRequests(f *testing.F) {
	for _, text := range []string{
		"GET /health?serializable=true&exclude=NOSPACE HTTP/1.1\r\nHost: m\r\n\r\n", "GET /health?%=;&exclude HTTP/1.1\r\nHost: m\r\n\r\n",
		"GET /readyz/linearizable_read?verbose HTTP/1.1\r\nHost: m\r\nOrigin: http://a\r\n\r\n", "GET /readyz?exclude=a&exclude=serializable_read HTTP/1.0\r\n\r\n",
		"OPTIONS /v3/kv/range HTTP/1.1\r\nHost: m\r\nOrigin: null\r\n\r\n", "PUT /version HTTP/1.1\r\nHost: \r\n\r\n", "GET //livez/../health HTTP/1.1\r\nHost: m\r\n\r\n",
		"CONNECT m:1 HTTP/1.1\r\nHost: m\r\n\r\n", "GET /debug/vars HTTP/1.1\r\nHost: m\r\n\r\n", "GET /members HTTP/1.1\r\nHost: m\r\n\r\n",
	} {
		f.Add([]byte(text))
	}
	config := Config{
		State: &fakeState{}, Counters: newCounters(), Metrics: http.NotFoundHandler(), Gateway: http.NotFoundHandler(),
		Origins: []string{"http://a"}, Hosts: []string{"m"},
	}
	handlers := []http.Handler{ClientHandler(config), MetricsHandler(config), PeerHandler(config)}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, handler := range handlers {
			r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(data)))
			if err != nil {
				return
			}
			r.RemoteAddr = "192.0.2.1:1"
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, r)
			if recorder.Code >= 500 {
				t.Errorf("%q: %d %s", data, recorder.Code, recorder.Body)
			}
		}
	})
}
