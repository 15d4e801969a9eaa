package stories

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// client makes the calls of one step. Each call has a new connection, and is never repeated.
type client struct {
	*play
	address  string
	json     bool
	patience time.Duration
	expected string // the observation, or "" if it is unknown
}

// routes has the path for JSON of each method.
var routes = map[string]string{
	"KV/Range": "kv/range", "KV/Put": "kv/put", "KV/DeleteRange": "kv/deleterange", "KV/Txn": "kv/txn",
	"KV/Compact": "kv/compaction", "Watch/Watch": "watch", "Cluster/MemberList": "cluster/member/list",
	"Lease/LeaseGrant": "lease/grant", "Lease/LeaseRevoke": "lease/revoke",
	"Lease/LeaseKeepAlive": "lease/keepalive", "Lease/LeaseTimeToLive": "lease/timetolive",
	"Maintenance/Status": "maintenance/status", "Maintenance/Alarm": "maintenance/alarm",
	"Maintenance/Defragment": "maintenance/defragment", "Maintenance/Snapshot": "maintenance/snapshot",
	"Maintenance/MoveLeader": "maintenance/transfer-leadership", "Auth/Authenticate": "auth/authenticate",
}

// realPatience returns how long the client waits in real time.
func (c client) realPatience() time.Duration {
	if c.expected != "" && c.expected != noAnswer {
		return long
	}
	return c.patience
}

// announcing is a context that tells the member of a timeout, regardless of when it ends itself.
type announcing struct {
	context.Context
	timeout time.Duration
}

func (a announcing) Deadline() (time.Time, bool) { return time.Now().Add(a.timeout), true }

func (c client) context() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(c.ctx, c.realPatience())
	if c.json {
		return ctx, cancel
	}
	return announcing{ctx, c.patience}, cancel
}

// call sends a request, and reads the first response.
func (c client) call(method string, request, response proto.Message) error {
	ctx, cancel := c.context()
	defer cancel()
	return c.open(ctx, method, request)(response)
}

// receiver reads the next response of a call.
type receiver func(proto.Message) error

func broken(err error) receiver { return func(proto.Message) error { return err } }

// open sends a request. The connection lasts until ctx ends.
func (c client) open(ctx context.Context, method string, request proto.Message) receiver {
	if c.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", c.token)
	}
	if c.json {
		return c.openJSON(ctx, method, request)
	}
	conn, err := grpc.NewClient("passthrough:///"+c.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithNoProxy())
	if err != nil {
		return broken(err)
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	kind := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == "Watch/Watch"}
	stream, err := conn.NewStream(ctx, kind, "/etcdserverpb."+method)
	if err != nil {
		return broken(err)
	}
	_ = stream.SendMsg(request) // RecvMsg returns the error
	return func(response proto.Message) error { return stream.RecvMsg(response) }
}

func (c client) openJSON(ctx context.Context, method string, request proto.Message) receiver {
	body, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(request)
	if err != nil {
		return broken(err)
	}
	answer, err := send(ctx, http.MethodPost, "http://"+c.address+"/v3/"+routes[method], body)
	if err != nil {
		return broken(err)
	}
	context.AfterFunc(ctx, func() { answer.Body.Close() })
	messages := json.NewDecoder(answer.Body)
	return func(response proto.Message) error {
		type problem struct {
			Code    codes.Code
			Message string
		}
		var text json.RawMessage
		var parts struct {
			problem
			Result, Error json.RawMessage // in streams
		}
		if err := messages.Decode(&text); err != nil {
			return err
		}
		if err := json.Unmarshal(text, &parts); err != nil {
			return err
		}
		_ = json.Unmarshal(parts.Error, &parts.problem) // fails unless a stream has ended with an error
		if parts.Code != codes.OK {
			return status.Error(parts.Code, parts.Message)
		}
		if parts.Result != nil {
			text = parts.Result
		}
		return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, response)
	}
}

// page returns the body of a page such as /health.
func (c client) page(path string) (string, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.realPatience())
	defer cancel()
	response, err := send(ctx, http.MethodGet, "http://"+c.address+path, nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", refusal(response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

var transport = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

func send(ctx context.Context, method, url string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	request.Header["Authorization"] = md["token"]
	return transport.RoundTrip(request)
}

// refusal is a failure that is observed with exactly this text.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	failed       = "failed: "
	noAnswer     = failed + "no answer"
	noConnection = failed + "no connection"
)

var connectionLost = regexp.MustCompile(`connection (error|reset|refused)|EOF|broken pipe|closed|transport|write tcp`)

// observation describes the result of a step.
func observation(said string, err error) string {
	s := status.Convert(err)
	switch {
	case err == nil:
		return cmp.Or(strings.TrimSpace(said), "ok")
	case errors.As(err, new(refusal)):
		return failed + err.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled),
		s.Code() == codes.DeadlineExceeded, s.Code() == codes.Canceled:
		return noAnswer
	case connectionLost.MatchString(s.Message()):
		return noConnection
	}
	// The guess at the cause of a timeout depends on which member has won the election.
	text, _, _ := strings.Cut(s.Message(), ", possibly due to")
	return fmt.Sprintf("%s%v: %s", failed, s.Code(), text)
}
