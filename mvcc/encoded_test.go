package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// Encoded must pass the same pairs that Range returns, with all options.
func TestEncoded(t *testing.T) {
	f := newFixture(t, Config{})
	for i := range 2500 {
		f.put(fmt.Sprintf("k%05d", i), string(bytes.Repeat([]byte("v"), i%300)))
	}
	middle := f.Revision()
	for i := range 500 {
		f.put(fmt.Sprintf("k%05d", 3*i), "new")
	}
	for _, opt := range []RangeOptions{
		{}, {Limit: 1}, {Limit: 1000}, {Limit: 1001}, {Limit: 9999}, {Rev: middle}, {KeysOnly: true}, {KeysOnly: true, Limit: 7}, {NoCount: true},
		{CountOnly: true},
	} {
		want, err := f.Range(t.Context(), []byte("k"), []byte("l"), opt)
		must(t, err)
		var pairs []*mvccpb.KeyValue
		size := int64(0)
		got, err := f.Encoded(t.Context(), []byte("k"), []byte("l"), opt, func(pair []byte) {
			kv := &mvccpb.KeyValue{}
			must(t, kv.UnmarshalVT(pair))
			pairs, size = append(pairs, kv), size+int64(len(pair))
		})
		must(t, err)
		if got.Count != want.Count || got.Rev != want.Rev || got.Bytes != size || len(pairs) != len(want.KVs) {
			t.Errorf("%+v: count %d, revision %d, %d bytes, %d pairs; want %d, %d, %d, %d", opt,
				got.Count, got.Rev, got.Bytes, len(pairs), want.Count, want.Rev, size, len(want.KVs))
			continue
		}
		for i, kv := range pairs {
			if !proto.Equal(kv, want.KVs[i]) {
				t.Errorf("%+v: pair %d is %v, want %v", opt, i, kv, want.KVs[i])
				break
			}
		}
	}
}

// A read that is too large must fail early, with an estimate close to the size of the whole result.
func TestMaxBytes(t *testing.T) {
	f := newFixture(t, Config{})
	for i := range 2000 {
		f.put(fmt.Sprintf("k%05d", i), string(make([]byte, 1000)))
	}
	for name, read := range map[string]func(opt RangeOptions) (*RangeResult, error){
		"decoded": func(opt RangeOptions) (*RangeResult, error) {
			return f.Range(t.Context(), []byte("k"), []byte("l"), opt)
		},
		"encoded": func(opt RangeOptions) (*RangeResult, error) {
			return f.Encoded(t.Context(), []byte("k"), []byte("l"), opt, func([]byte) {})
		},
	} {
		for _, limit := range []int64{0, 500} {
			whole, err := read(RangeOptions{Limit: limit})
			must(t, err)
			if _, err := read(RangeOptions{Limit: limit, MaxBytes: whole.Bytes}); err != nil {
				t.Errorf("%s, limit %d: %v, although MaxBytes is large enough", name, limit, err)
			}
			_, err = read(RangeOptions{Limit: limit, MaxBytes: whole.Bytes / 10})
			tooLarge := new(TooLargeError)
			if !errors.As(err, &tooLarge) || tooLarge.Estimate < whole.Bytes*9/10 || tooLarge.Estimate > whole.Bytes*11/10 {
				t.Errorf("%s, limit %d: %v, but the whole result has %d bytes", name, limit, err, whole.Bytes)
			}
		}
	}
	pair, err := f.Range(t.Context(), []byte("k00001"), nil, RangeOptions{})
	must(t, err)
	size, err := f.Range(t.Context(), []byte("k00001"), nil, RangeOptions{SizeOnly: true, MaxBytes: 1})
	if err != nil || size.Bytes != pair.Bytes || len(size.KVs) != 0 {
		t.Errorf("SizeOnly returned %d bytes and %d pairs (%v), want %d bytes", size.Bytes, len(size.KVs), err, pair.Bytes)
	}
	if _, err := f.Range(t.Context(), []byte("k00001"), nil, RangeOptions{MaxBytes: 999}); !errors.As(err, new(*TooLargeError)) {
		t.Errorf("a single key above MaxBytes: %v", err)
	}
}

// Once a read has covered a good part of its range, its estimate must be exact, however uneven the values are.
func TestEstimateOfGrowingValues(t *testing.T) {
	f := newFixture(t, Config{})
	for i := range 2000 {
		f.put(fmt.Sprintf("k%04d", i), fmt.Sprintf("%0*d", i, 0))
	}
	key, end := []byte("k"), []byte("l")
	for name, read := range map[string]func(RangeOptions) (*RangeResult, error){
		"decoded": func(opt RangeOptions) (*RangeResult, error) { return f.Range(t.Context(), key, end, opt) },
		"encoded": func(opt RangeOptions) (*RangeResult, error) {
			return f.Encoded(t.Context(), key, end, opt, func([]byte) {})
		},
	} {
		for _, limit := range []int64{0, 1500} {
			whole, err := read(RangeOptions{Limit: limit})
			must(t, err)
			_, err = read(RangeOptions{Limit: limit, MaxBytes: whole.Bytes / 10})
			if tooLarge := new(TooLargeError); !errors.As(err, &tooLarge) || tooLarge.Estimate != whole.Bytes {
				t.Errorf("%s, limit %d: %v; want an estimate of %d bytes", name, limit, err, whole.Bytes)
			}
		}
	}
}
