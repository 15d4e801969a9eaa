package control

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
)

// forward returns the handler for paths such as /members/2/v3/kv/put. It forwards these requests to the API of the
// member.
func (c Config) forward(held *streams) http.Handler {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			target := r.In.Context().Value(targetKey{}).(*url.URL)
			r.Out.URL.Scheme, r.Out.URL.Host = target.Scheme, target.Host
			r.Out.URL.Path = strings.TrimPrefix(r.In.URL.Path, "/members/"+r.In.PathValue("number"))
			r.Out.URL.RawPath, r.Out.Host = "", ""
			r.Out.Header.Del(TokenHeader)
			r.Out.Header.Del("Origin") // the member may accept only certain origins
			r.Out.Header.Del("Cookie")
			// After the last byte, the transport reads the body once more. If the member has answered by then, our server
			// has closed the body, and the failed read would end the response. The limit keeps this read from the body.
			if r.Out.ContentLength > 0 {
				r.Out.Body = io.NopCloser(io.LimitReader(r.Out.Body, r.Out.ContentLength))
			}
		},
		// Remove the member's CORS headers: they would let other pages read the responses of the console.
		ModifyResponse: func(r *http.Response) error {
			for _, name := range []string{"Allow-Origin", "Allow-Methods", "Allow-Headers"} {
				r.Header.Del("Access-Control-" + name)
			}
			r.Header.Set("X-Content-Type-Options", "nosniff")
			held.hold(r)
			return nil
		},
		FlushInterval: -1, // send each event of a stream at once
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
		Transport: &http.Transport{TLSClientConfig: c.TLS, DialContext: dial},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		members, ok := c.list(w, r)
		if !ok {
			return
		}
		for _, m := range members {
			if strconv.Itoa(m.Number) != r.PathValue("number") {
				continue
			}
			if m.State != "serving" && m.State != "starting" {
				http.Error(w, m.Name+" is "+m.State, http.StatusBadGateway)
				return
			}
			target, err := url.Parse(m.ClientURL)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			proxy.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), targetKey{}, target)))
			return
		}
		http.Error(w, "There is no such member.", http.StatusNotFound)
	})
}

// socketBytes is the size of the receive buffer. It is small, because the page can simulate a client that has stopped
// reading, and a member notices such a client only when this buffer is full.
const socketBytes = 128 << 10

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetReadBuffer(socketBytes) // on failure the default size applies
	}
	return conn, err
}

type targetKey struct{}
