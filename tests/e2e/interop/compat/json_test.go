package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Forms of field names in JSON requests.
const (
	asJSON      = 1 // "rangeEnd"
	asProtoName = 2 // "range_end"
)

// post sends a JSON body to the gateway of the step's member.
func (s *side) post(ctx context.Context, st step, path string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.members[st.member].ClientURL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if token := s.token(st.user); token != "" {
		req.Header.Set("Authorization", token)
	}
	return s.web.Do(req)
}

// postJSON makes a call like a client that knows only JSON. It decodes the answer into protobuf messages, so that it
// can be masked and compared like an answer over gRPC. If the JSON differs from the usual JSON of these messages, the
// differences are recorded in the answer.
func (s *side) postJSON(ctx context.Context, st step, c *call) answer {
	body, err := protojson.MarshalOptions{UseProtoNames: st.json == asProtoName}.Marshal(st.req)
	if err != nil {
		return answer{err: err}
	}
	resp, err := s.post(ctx, st, c.http, body)
	if err != nil {
		return answer{err: err}
	}
	defer resp.Body.Close()
	form := &form{said: []string{fmt.Sprintf("HTTP %d %s", resp.StatusCode, resp.Header.Get("Content-Type"))}}
	if resp.StatusCode != http.StatusOK {
		refused, err := io.ReadAll(resp.Body)
		if err == nil {
			err = form.refusal(refused)
		}
		return answer{err: err, form: form.String()}
	}
	var out []proto.Message
	for values := json.NewDecoder(resp.Body); ; {
		var value json.RawMessage
		err := values.Decode(&value)
		if errors.Is(err, io.EOF) {
			return answer{messages: out, form: form.String()}
		}
		if err == nil && c.streams {
			value, err = form.result(value)
		}
		if err == nil {
			m := c.answer.New().Interface()
			err = form.message(value, m)
			out = append(out, m)
		}
		if err != nil {
			return answer{err: err, form: form.String()}
		}
	}
}

// form collects the deviations of a JSON answer from the usual JSON of its message. Fields that etcd's messages do not
// have are ignored.
type form struct{ said []string }

func (f *form) String() string {
	slices.Sort(f.said[1:])
	return strings.Join(slices.Compact(f.said), ", ")
}

func (f *form) say(format string, args ...any) { f.said = append(f.said, fmt.Sprintf(format, args...)) }

// refusal decodes the body of an error response.
func (f *form) refusal(body []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(body, &fields); err != nil {
		f.say("an error that is not JSON: %q", body)
		return errors.New("refused")
	}
	var code uint32
	var message string
	for name, value := range fields {
		var err error
		switch name {
		case "code":
			err = json.Unmarshal(value, &code)
		case "message":
			err = json.Unmarshal(value, &message)
		default:
			f.say("%s: %s", name, value)
		}
		if err != nil {
			f.say("%s: %v", name, err)
		}
	}
	return status.Error(codes.Code(code), message)
}

// result returns the JSON of one message from a stream. The gateway wraps each message in an object with the field
// "result" or "error".
func (f *form) result(value []byte) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(value, &fields); err != nil || len(fields) != 1 {
		return nil, fmt.Errorf("not a message of a stream: %s, %w", value, err)
	}
	if refused, ok := fields["error"]; ok {
		return nil, f.refusal(refused)
	}
	return fields["result"], nil
}

// message decodes value into m, and records where value deviates from the usual JSON of m.
func (f *form) message(value []byte, m proto.Message) error {
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(value, m); err != nil {
		f.say("not a %s: %s: %v", m.ProtoReflect().Descriptor().Name(), value, err)
		return err
	}
	usual, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return err
	}
	got, err := generic(value)
	if err != nil {
		return err
	}
	want, err := generic(usual)
	if err != nil {
		return err
	}
	f.compare(string(m.ProtoReflect().Descriptor().Name()), got, want, m.ProtoReflect().Descriptor())
	return nil
}

func generic(body []byte) (v any, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	err = d.Decode(&v)
	return v, err
}

// compare records the differences between two JSON values. If the values represent a message, d is the descriptor of
// that message. Otherwise, it is nil.
func (f *form) compare(path string, got, want any, d protoreflect.MessageDescriptor) {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		if !ok || d == nil {
			f.say("%s is %T", path, got)
			return
		}
		for name, value := range want {
			field := d.Fields().ByName(protoreflect.Name(name))
			if _, ok := got[name]; !ok {
				f.say("%s.%s is missing", path, name)
			} else if field != nil {
				f.compare(path+"."+name, got[name], value, field.Message())
			}
		}
		for name := range got {
			known := d.Fields().ByName(protoreflect.Name(name)) != nil || d.Fields().ByJSONName(name) != nil
			if _, usual := want[name]; known && !usual {
				f.say("%s.%s is unexpected", path, name)
			}
		}
	case []any:
		got, ok := got.([]any)
		if !ok || len(got) != len(want) {
			f.say("%s is not a list of %d elements", path, len(want))
			return
		}
		for i := range want {
			f.compare(path, got[i], want[i], d)
		}
	default:
		if got != want {
			f.say("%s is %T %v", path, got, got)
		}
	}
}

// watchJSON puts a key and watches it over JSON, starting at an earlier revision. It stops when it receives that put,
// or when the server reports that the start revision is compacted.
type watchJSON struct {
	key     []byte
	from    int64 // start revision
	prevKV  bool
	filters []pb.WatchCreateRequest_FilterType
}

func (w watchJSON) kind() string { return "JSON Watch" }
func (w watchJSON) String() string {
	return fmt.Sprintf("%q from %d, filters %v, previous pairs %v", w.key, w.from, w.filters, w.prevKV)
}

func (w watchJSON) play(p *pair, st step) error {
	put := &pb.PutRequest{Key: w.key, Value: []byte("heard")}
	if err := p.request(step{user: st.user, member: st.member, req: put, json: asJSON}); err != nil || p.last.err != nil {
		return err
	}
	at := p.rev
	create := &pb.WatchCreateRequest{Key: w.key, StartRevision: min(w.from, at), PrevKv: w.prevKV, Filters: w.filters}
	st.req = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	var got, want answer
	p.both(func(s *side) {
		a := s.hearJSON(st, at)
		if s == p.ours {
			got = a
		} else {
			want = a
		}
	})
	return p.compare(st, got, want)
}

// hearJSON creates a watcher over JSON. It reads events until one has at least the given revision, or until the watcher
// is cancelled. All events are returned in a single response, because each server may split them differently.
func (s *side) hearJSON(st step, revision int64) answer {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	form := &form{said: []string{"stream"}}
	body, err := protojson.Marshal(st.req)
	if err != nil {
		return answer{err: err}
	}
	resp, err := s.post(ctx, st, "/v3/watch", body)
	if err != nil {
		return answer{err: err}
	}
	defer resp.Body.Close()
	all := &pb.WatchResponse{}
	for values := json.NewDecoder(resp.Body); ; {
		var value json.RawMessage
		m := &pb.WatchResponse{}
		if err = values.Decode(&value); err == nil {
			value, err = form.result(value)
		}
		if err == nil {
			err = form.message(value, m)
		}
		if err != nil {
			return answer{err: err, form: form.String()}
		}
		m.Header = nil
		proto.Merge(all, m)
		heard := slices.ContainsFunc(m.Events, func(e *mvccpb.Event) bool { return e.Kv.ModRevision >= revision })
		if heard || m.Canceled {
			return answer{messages: []proto.Message{all}, form: form.String()}
		}
	}
}

func (g *generator) watchJSON() step {
	w := watchJSON{key: fmt.Appendf(nil, "k%02d", g.IntN(keyCount)), prevKV: g.oneIn(2), from: max(1, g.Int64N(g.rev+1))}
	if g.oneIn(4) {
		w.filters = append(w.filters, pb.WatchCreateRequest_NODELETE)
	}
	return step{act: w}
}

// postRaw sends a body that is not a valid JSON request. Each server describes such errors in its own words, so this
// part of the message is cut off.
func (s *side) postRaw(ctx context.Context, st step) answer {
	resp, err := s.post(ctx, st, st.method, st.raw)
	if err != nil {
		return answer{err: err}
	}
	defer resp.Body.Close()
	form := &form{said: []string{fmt.Sprintf("HTTP %d %s", resp.StatusCode, resp.Header.Get("Content-Type"))}}
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode == http.StatusOK {
		return answer{err: err, form: form.String()}
	}
	err = s.refusal(form.refusal(body))
	for _, decoder := range []string{"proto:", "invalid character", "unexpected", "json:", "exceeded max depth"} {
		if before, _, found := strings.Cut(status.Convert(err).Message(), decoder); found {
			err = status.Error(status.Code(err), before+"…")
		}
	}
	return answer{err: err, form: form.String()}
}
