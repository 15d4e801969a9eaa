package gateway

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// Every message of etcd's API must have the same text as with the library, alone and in a stream.
func TestMessageText(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	own := newMarshaler()
	messages := pb.File_proto_etcdserverpb_rpc_proto.Messages()
	for i := range 50 * messages.Len() {
		kind, err := protoregistry.GlobalTypes.FindMessageByName(messages.Get(i / 50).FullName())
		if err != nil {
			t.Fatal(err)
		}
		m := fillAtRandom(rng, kind.New(), 0).Interface()
		if _, ok := asEtcdResponse(m); !ok {
			t.Fatalf("%T is left to the library", m)
		}
		for _, v := range []any{m, map[string]any{"result": m}, map[string]any{"error": m}} {
			got, err := own.Marshal(v)
			spaced, _ := own.JSONPb.Marshal(v) // an error leaves it empty
			var want bytes.Buffer
			if json.Compact(&want, spaced) != nil || err != nil || !bytes.Equal(got, want.Bytes()) {
				t.Fatalf("got %s, want %s, %v", got, spaced, err)
			}
		}
	}
}

func fillAtRandom(rng *rand.Rand, m protoreflect.Message, depth int) protoreflect.Message {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch field := fields.Get(i); {
		case depth > 3 || rng.IntN(3) == 0:
		case field.IsList():
			list := m.Mutable(field).List()
			for range rng.IntN(3) {
				list.Append(randomLike(rng, list.NewElement(), depth))
			}
		default:
			m.Set(field, randomLike(rng, m.NewField(field), depth))
		}
	}
	return m
}

func randomLike(rng *rand.Rand, zero protoreflect.Value, depth int) protoreflect.Value {
	n := rng.IntN(5)
	switch v := zero.Interface().(type) {
	case protoreflect.Message:
		return protoreflect.ValueOf(fillAtRandom(rng, v, depth+1))
	case protoreflect.EnumNumber:
		return protoreflect.ValueOf(protoreflect.EnumNumber(n))
	case bool:
		return protoreflect.ValueOf(n > 0)
	case int64:
		return protoreflect.ValueOf(int64(n) * int64(rng.Uint64()))
	case uint64:
		return protoreflect.ValueOf(uint64(n) * rng.Uint64())
	case uint32:
		return protoreflect.ValueOf(uint32(n) * rng.Uint32())
	case string:
		return protoreflect.ValueOf(strings.Repeat("é\"\\\n\x01, ", n))
	}
	return protoreflect.ValueOf([]byte("\xff\xfe\",")[:n]) // panics for a kind of field that this test must learn
}

func TestInvalidTextIsAnError(t *testing.T) {
	if text, err := newMarshaler().Marshal(&pb.AuthRoleListResponse{Roles: []string{"\xff"}}); err == nil {
		t.Errorf("got %q, want an error", text)
	}
}

// appendPair must agree with the marshaler for every combination of fields, including any that a pair gains later.
func TestPairText(t *testing.T) {
	fields := new(mvccpb.KeyValue).ProtoReflect().Descriptor().Fields()
	for set := range 1 << fields.Len() {
		kv := &mvccpb.KeyValue{}
		for i := range fields.Len() {
			value := protoreflect.ValueOfInt64(math.MinInt64 + int64(i))
			if fields.Get(i).Kind() == protoreflect.BytesKind {
				value = protoreflect.ValueOfBytes([]byte("\xff\xfe\"\\<>")[:i+1])
			}
			if set&(1<<i) != 0 {
				kv.ProtoReflect().Set(fields.Get(i), value)
			}
		}
		want, err := newMarshaler().JSONPb.Marshal(kv)
		if got := string(appendPair(nil, kv)); err != nil || got != strings.ReplaceAll(string(want), ", ", ",") {
			t.Errorf("got %s, want %s, %v", got, want, err)
		}
	}
}
