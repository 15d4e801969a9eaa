package shape

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/descriptorpb"
)

// A DescriptorProto has a list of its own type in field 3.
func TestCheck(t *testing.T) {
	limits := Limits{Depth: 3, Elements: 4}
	for _, test := range []struct {
		name, data string
		want       error
	}{
		{"deepest", "\x1a\x04\x1a\x02\x0a\x00", nil},
		{"too deep", "\x1a\x04\x1a\x02\x1a\x00", ErrDepth},
		{"longest", "\x1a\x02\x1a\x00\x1a\x02\x1a\x00", nil},
		{"too long", "\x1a\x02\x1a\x00\x1a\x02\x1a\x00\x1a\x00", ErrElements},
		{"a string that looks like messages", "\x0a\x06\x1a\x04\x1a\x02\x1a\x00", nil},
	} {
		if err := limits.Check([]byte(test.data), &descriptorpb.DescriptorProto{}); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, err, test.want)
		}
	}
	// The generated decoders ignore the high bits of a field number, and would take this for field 3.
	if limits.Check([]byte("\x9a\x80\x80\x80\x80\x01\x04\x1a\x02\x1a\x00"), &descriptorpb.DescriptorProto{}) == nil {
		t.Error("an invalid field number was accepted")
	}
}

func TestExponent(t *testing.T) {
	for text, want := range map[string]bool{`[1e]`: true, `[0.5E+3,1]`: true, `[1,true,false,"1e5"]`: false} {
		j := JSON{Limits: Limits{Depth: 2, Elements: 9}}
		if err := j.Check([]byte(text)); err != nil || j.HasExponent() != want {
			t.Errorf("%s: got %v and %v, want %v", text, j.HasExponent(), err, want)
		}
	}
}

func TestJSON(t *testing.T) {
	for text, want := range map[string]error{
		`{"a":[{"a":[]}]}`:                             nil,
		`{"a":[{"a":[{}]}]}`:                           ErrDepth,
		`{"a":[1, 2],"b":[ ],"c":["x"],"d":1}`:         nil,
		`{"a":[1,2],"c":["x",{}]}`:                     ErrElements,
		`{"a":"\"[[[[[,,,,","b\\":[1]}`:                nil,
		`{"a\\":[1,2,3,4]}`:                            ErrElements,
		`{"a":"\\\"[[[[[","\n":"x\\\\"}`:               nil,
		`{"a\n\\\\":[1,2,3,4]}`:                        ErrElements,
		strings.Repeat(`{"a":[1,2,3]} `, 3) + `}],,,,`: nil,
	} {
		for size := 1; size <= len(text); size++ {
			j, got := JSON{Limits: Limits{Depth: 2, Elements: 3}}, error(nil)
			for part := range slices.Chunk([]byte(text), size) {
				got = errors.Join(got, j.Check(part))
			}
			if !errors.Is(got, want) {
				t.Errorf("%s in parts of %d: got %v, want %v", text, size, got, want)
			}
		}
	}
}
