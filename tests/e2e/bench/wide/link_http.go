package wide

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/gateway"
)

// httpLink is the connection behind trial.timed for HTTP. It lets the generated gRPC clients send JSON, so that one
// entry of a table serves both interfaces. Decoding JSON takes the client longer than the servers need to encode it, so
// the clock stops when an answer has arrived.
type httpLink struct{ t *trial }

// paths has the path of each method, by names such as KV_Range.
var paths = sync.OnceValue(func() map[string]string {
	var description struct {
		Paths map[string]struct{ Post struct{ OperationID string } }
	}
	check(json.Unmarshal([]byte(gateway.OpenAPI()), &description))
	byName := map[string]string{}
	for path, methods := range description.Paths {
		byName[methods.Post.OperationID] = path
	}
	return byName
})

func (l httpLink) Invoke(_ context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	body, err := l.post(method, request)
	if err != nil {
		return err
	}
	text, err := l.t.receive(body)
	if err != nil {
		return err
	}
	return decode(text, response)
}

func (l httpLink) post(method string, request any) (io.ReadCloser, error) {
	text, err := protojson.Marshal(request.(proto.Message))
	if err != nil {
		return nil, err
	}
	l.t.used[method] = true
	name := strings.Replace(method[strings.LastIndex(method, ".")+1:], "/", "_", 1)
	return l.t.send(http.MethodPost, paths()[name], text)
}

func decode(text []byte, response any) error {
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, response.(proto.Message))
}

// send starts the clock, sends a request, and returns the body of a successful response.
func (t *trial) send(method, path string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(t.ctx, method, t.Endpoints[0]+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token := t.tokens[t.user]; token != "" {
		request.Header.Set("Authorization", token)
	}
	t.clock.start()
	response, err := t.web.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		text, _ := t.receive(response.Body) // the status is the error
		return nil, fmt.Errorf("%s: %s: %.200s", path, response.Status, text)
	}
	return response.Body, nil
}

func (t *trial) receive(body io.ReadCloser) ([]byte, error) {
	defer body.Close()
	defer t.clock.lap()
	return io.ReadAll(body)
}

// page times a GET request.
func (t *trial) page(path string) string {
	return string(must(t.receive(must(t.send(http.MethodGet, path, nil)))))
}

func (l httpLink) NewStream(
	_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return &httpStream{link: l, method: method}, nil
}

// httpStream is a stream with one request. Each line of the response is a message.
type httpStream struct {
	grpc.ClientStream // nil; the tables use no headers or trailers
	link              httpLink
	method            string
	lines             *bufio.Reader
}

func (s *httpStream) SendMsg(request any) error {
	body, err := s.link.post(s.method, request)
	if err != nil {
		return err
	}
	context.AfterFunc(s.link.t.ctx, func() { body.Close() })
	s.lines = bufio.NewReader(body)
	return nil
}

func (s *httpStream) CloseSend() error { return nil }

func (s *httpStream) RecvMsg(response any) error {
	line, err := s.lines.ReadBytes('\n')
	s.link.t.clock.lap()
	if err != nil {
		return err
	}
	var message struct{ Result json.RawMessage }
	if err := json.Unmarshal(line, &message); err != nil || message.Result == nil {
		return fmt.Errorf("the stream has sent %.200s", line)
	}
	return decode(message.Result, response)
}
