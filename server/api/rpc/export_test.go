package rpc

import (
	"testing"

	"google.golang.org/protobuf/proto"
)

// The tests in package rpc_test run on whole members, whose packages import this one.

const SnapshotBlobBytes = snapshotBlobBytes

var (
	RangeOp, PutOp = rangeOp, putOp
	NestedTxn      = nestedTxn
	WantEqual      = wantEqual
)

// must returns value, or fails the test if there is an error.
func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func Must[T any](value T, err error) func(testing.TB) T { return must(value, err) }

func wantEqual(t *testing.T, what string, got, want proto.Message) {
	t.Helper()
	if !proto.Equal(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", what, got, want)
	}
}
