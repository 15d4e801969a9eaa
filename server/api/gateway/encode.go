package gateway

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// This file encodes the responses of etcd's API, which consist mostly of keys and values. protojson copies the base64
// text of each, and searches it for characters to escape. For a stream, the generated handlers then parse the whole
// text again. BenchmarkCalls/GetLargeJSON in package rpc shows the gain.

// etcdResponse is a message of etcd's API that knows its size.
type etcdResponse interface {
	proto.Message
	SizeVT() int
}

func asEtcdResponse(v any) (etcdResponse, bool) {
	r, ok := v.(etcdResponse)
	return r, ok && r.ProtoReflect().Descriptor().ParentFile() == pb.File_proto_etcdserverpb_rpc_proto
}

// Marshal implements runtime.Marshaler.
func (m *marshaler) Marshal(v any) ([]byte, error) {
	message := v
	var before, after string
	if chunk, ok := v.(map[string]any); ok && len(chunk) == 1 { // the wrapper of each message in a stream
		message = chunk["result"]
		before, after = `{"result":`, "}"
	}
	r, ok := asEtcdResponse(message)
	if !ok {
		return m.JSONPb.Marshal(v)
	}
	const headerBytes = 200
	text := append(make([]byte, 0, headerBytes+r.SizeVT()*3/2), before...)
	text, err := appendMessage(text, r.ProtoReflect())
	return append(text, after...), err
}

// appendMessage appends the same text as protojson, without its random spaces.
func appendMessage(text []byte, m protoreflect.Message) (_ []byte, err error) {
	if kv, ok := m.Interface().(*mvccpb.KeyValue); ok && kv != nil {
		return appendPair(text, kv), nil
	}
	text = append(text, '{')
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if !m.Has(field) {
			continue
		}
		text = append(append(append(text, '"'), field.Name()...), `":`...)
		if field.IsList() {
			text, err = appendList(text, field, m.Get(field).List())
		} else {
			text, err = appendValue(text, field, m.Get(field))
		}
		if err != nil {
			return nil, err
		}
		text = append(text, ',')
	}
	return closeWith(text, '}'), nil
}

func appendList(text []byte, field protoreflect.FieldDescriptor, list protoreflect.List) (_ []byte, err error) {
	text = append(text, '[')
	for i := range list.Len() {
		if text, err = appendValue(text, field, list.Get(i)); err != nil {
			return nil, err
		}
		text = append(text, ',')
	}
	return closeWith(text, ']'), nil
}

// appendValue supports the kinds of fields that etcd's API has.
func appendValue(text []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) ([]byte, error) {
	switch field.Kind() {
	case protoreflect.MessageKind:
		return appendMessage(text, v.Message())
	case protoreflect.BytesKind:
		return append(base64.StdEncoding.AppendEncode(append(text, '"'), v.Bytes()), '"'), nil
	case protoreflect.Int64Kind:
		return append(strconv.AppendInt(append(text, '"'), v.Int(), 10), '"'), nil
	case protoreflect.Uint64Kind:
		return append(strconv.AppendUint(append(text, '"'), v.Uint(), 10), '"'), nil
	case protoreflect.Uint32Kind:
		return strconv.AppendUint(text, v.Uint(), 10), nil
	case protoreflect.BoolKind:
		return strconv.AppendBool(text, v.Bool()), nil
	case protoreflect.EnumKind:
		if known := field.Enum().Values().ByNumber(v.Enum()); known != nil {
			return strconv.AppendQuote(text, string(known.Name())), nil
		}
		return strconv.AppendInt(text, int64(v.Enum()), 10), nil
	case protoreflect.StringKind: // protojson knows the escapes, and writes a wrapper as its bare value
		quoted, err := protojson.Marshal(wrapperspb.String(v.String()))
		return append(text, quoted...), err
	}
	return nil, fmt.Errorf("the gateway cannot encode the field %s", field.FullName())
}

// closeWith ends an object or a list, whose elements are all followed by commas.
func closeWith(text []byte, bracket byte) []byte {
	return append(bytes.TrimSuffix(text, []byte(",")), bracket)
}

// appendPair is appendMessage without reflection, for the message that makes up most of all large responses.
// BenchmarkCalls/RangeJSON in package rpc shows the gain.
func appendPair(text []byte, kv *mvccpb.KeyValue) []byte {
	text = append(text, '{')
	data := func(start string, value []byte) {
		if len(value) > 0 {
			text = append(base64.StdEncoding.AppendEncode(append(text, start...), value), `",`...)
		}
	}
	number := func(start string, value int64) {
		if value != 0 {
			text = append(strconv.AppendInt(append(text, start...), value, 10), `",`...)
		}
	}
	data(`"key":"`, kv.Key)
	number(`"create_revision":"`, kv.CreateRevision)
	number(`"mod_revision":"`, kv.ModRevision)
	number(`"version":"`, kv.Version)
	data(`"value":"`, kv.Value)
	number(`"lease":"`, kv.Lease)
	return closeWith(text, '}')
}
