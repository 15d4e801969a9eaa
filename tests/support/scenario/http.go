package scenario

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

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

func (c Client) openJSON(ctx context.Context, method string, request proto.Message) (Stream, error) {
	if routes[method] == "" {
		return nil, invalid("probes have no route for %s in JSON", method)
	}
	body, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(request)
	if err != nil {
		return nil, err
	}
	answer, err := c.roundTrip(ctx, http.MethodPost, "/v3/"+routes[method], body)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { answer.Body.Close() })
	return jsonStream{json.NewDecoder(answer.Body)}, nil
}

// jsonStream reads the responses of a call over HTTP.
type jsonStream struct{ messages *json.Decoder }

func (jsonStream) SendMsg(any) error { return invalid("a call in JSON has only one request") }

func (s jsonStream) RecvMsg(response any) error {
	type problem struct {
		Code    codes.Code
		Message string
	}
	var text json.RawMessage
	var parts struct {
		problem
		Result, Error json.RawMessage // in streams
	}
	if err := s.messages.Decode(&text); err != nil {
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
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, response.(proto.Message))
}

// Page returns the body of a page such as /health.
func (c Client) Page(path string) (string, error) {
	ctx, cancel := context.WithTimeout(c.Context, c.Patience)
	defer cancel()
	response, err := c.roundTrip(ctx, http.MethodGet, path, nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", Refusal(response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

var transport = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

func (c Client) roundTrip(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.Address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.Token != "" && method == http.MethodPost { // pages need no login
		request.Header.Set("Authorization", c.Token)
	}
	return transport.RoundTrip(request)
}
