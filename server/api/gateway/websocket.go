package gateway

import (
	"bytes"
	"context"
	"crypto/fips140"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"go.uber.org/zap"
)

// upgrader accepts websockets from the web pages of all sites, as in etcd.
var upgrader = websocket.Upgrader{HandshakeTimeout: 10 * time.Second, CheckOrigin: func(*http.Request) bool { return true }}

// websockets serves requests over websockets. Each message from the client is a message of the request, and each line of
// the response is sent as a message. All other requests are passed to next.
//
// Messages are not buffered in either direction, so the memory budget also covers websockets: a large message is received
// only when there is memory for it, and a request ends only when its client has received the response.
func (g *Gateway) websockets(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !websocket.IsWebSocketUpgrade(r) {
			next.ServeHTTP(w, r)
			return
		}
		header := http.Header{}
		if strings.HasPrefix(r.Header.Get("Sec-WebSocket-Protocol"), "Bearer") {
			header.Set("Sec-WebSocket-Protocol", "Bearer") // a browser requires that the server chooses a protocol
		}
		var conn *websocket.Conn
		var err error
		fips140.WithoutEnforcement(func() { conn, err = upgrader.Upgrade(w, r, header) }) // the handshake uses SHA-1, but not for security
		if err != nil {
			return // the client has already received the error
		}
		defer g.register(conn)()
		ctx, cancel := context.WithCancel(r.Context())
		body, messages := io.Pipe()
		var receiving sync.WaitGroup
		receiving.Go(func() {
			err := g.receive(conn, messages, openStreams(r.URL.Path))
			g.Logger.Debug("a websocket was closed", zap.Error(err))
			cancel() // before the body ends, so that an incomplete request is not executed
			messages.Close()
			conn.Close() // interrupts the writing of the response
		})
		response := newWebsocketResponse(conn)
		defer func() {
			response.deadline.Stop()
			conn.Close()
			body.Close()
			receiving.Wait()
		}()
		// The request for a websocket is a GET, but the handler of the path expects a POST.
		request := r.Clone(ctx)
		request.Method, request.Body, request.ContentLength = http.MethodPost, body, -1
		authorize(request)
		next.ServeHTTP(response, request)
		_ = response.endMessage() // an error means that the client has disconnected
	})
}

// authorize sets the header Authorization. Web pages cannot set it for a websocket, so they send the token as a protocol, or in a cookie.
func authorize(r *http.Request) {
	if _, token, ok := strings.Cut(r.Header.Get("Sec-WebSocket-Protocol"), "Bearer,"); ok {
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	}
	if cookie, err := r.Cookie("token"); err == nil {
		r.Header.Set("Authorization", "Bearer "+cookie.Value)
	}
}

// register adds a websocket to those that Gateway.Close closes. The caller must call unregister at the end of the request.
func (g *Gateway) register(conn *websocket.Conn) (unregister func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		conn.Close()
	}
	g.mu.upgraded[conn] = struct{}{}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.mu.upgraded, conn)
	}
}

// receive copies the client's messages to the body of a request, until the connection ends. If the request is not a stream, the first
// message is the whole body.
func (g *Gateway) receive(conn *websocket.Conn, body *io.PipeWriter, isStream bool) error {
	conn.SetReadLimit(maxInflation * int64(g.MaxMessageBytes))
	for {
		_, message, err := conn.NextReader()
		if err != nil {
			return err
		}
		_ = conn.SetReadDeadline(time.Now().Add(g.BodyTimeout))
		_, err = io.Copy(body, message)
		_ = conn.SetReadDeadline(time.Time{})
		if err != nil {
			continue // NextReader returns this error, or skips the rest of a message that the request does not need
		}
		if !isStream {
			body.Close()
		}
	}
}

// websocketResponse sends each line of a response as a message. It does not buffer lines, because a line can contain a whole range.
type websocketResponse struct {
	conn     *websocket.Conn
	header   http.Header    // never sent
	message  io.WriteCloser // the current message; nil between messages
	deadline *time.Timer    // closes the connection when the write deadline has passed
}

func newWebsocketResponse(conn *websocket.Conn) *websocketResponse {
	w := &websocketResponse{conn: conn, header: http.Header{}}
	w.deadline = time.AfterFunc(math.MaxInt64, func() { conn.Close() })
	w.deadline.Stop()
	return w
}

func (w *websocketResponse) Header() http.Header { return w.header }
func (w *websocketResponse) WriteHeader(int)     {}
func (w *websocketResponse) Flush()              {}

// SetWriteDeadline is called through http.ResponseController. It also interrupts a write that has already begun.
func (w *websocketResponse) SetWriteDeadline(t time.Time) error {
	if t.IsZero() {
		w.deadline.Stop()
	} else {
		w.deadline.Reset(time.Until(t))
	}
	return nil
}

func (w *websocketResponse) Write(text []byte) (int, error) {
	for rest := text; len(rest) > 0; {
		line, next, isWhole := bytes.Cut(rest, []byte("\n"))
		if len(line) > 0 {
			if err := w.writeMessage(line); err != nil {
				return 0, err
			}
		}
		if isWhole {
			if err := w.endMessage(); err != nil {
				return 0, err
			}
		}
		rest = next
	}
	return len(text), nil
}

// writeMessage writes a part of the current message.
func (w *websocketResponse) writeMessage(text []byte) (err error) {
	if w.message == nil {
		if w.message, err = w.conn.NextWriter(websocket.TextMessage); err != nil {
			return err
		}
	}
	_, err = w.message.Write(text)
	return err
}

func (w *websocketResponse) endMessage() error {
	if w.message == nil {
		return nil
	}
	defer func() { w.message = nil }()
	return w.message.Close()
}
