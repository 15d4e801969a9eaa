package refusal

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/etcdpeer"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// The texts in this file are spelled out as released members send and expect them. If a test fails, restore the text
// in the product.

const releasedOtherLineage = "transport: there are two clusters with this ID, because one of them was made with " +
	"--force-new-cluster, from a snapshot, or from copied disks"

func TestRefusalsInAnswersOfReleases(t *testing.T) {
	for text, want := range map[string]Reason{
		"":                                 None,
		"member not found: it was removed": Removed,
		membership.ErrIDRemoved.Error():    Removed,
		"member not found":                 OtherReason,
		// gRPC chooses this prefix, so an update of that library could change it.
		"rpc error: code = FailedPrecondition desc = " + releasedOtherLineage: OtherLineage,
	} {
		if got := Of(&peerpb.JoiningAnswer{Refusal: text}); got != want {
			t.Errorf("%q means refusal %d, want %d", text, got, want)
		}
	}
}

func TestRefusedStreamsOfReleases(t *testing.T) {
	received := func(text string) error { return status.Error(codes.FailedPrecondition, text) }
	for _, test := range []struct {
		err  error
		want Reason
	}{
		{nil, None},
		{received("member not found: it was removed"), Removed},
		{received(releasedOtherLineage), OtherLineage},
		{received("etcdserver: cluster ID mismatch"), OtherCluster},
		{received("etcdserver: member ID mismatch"), OtherMember},
		{etcdpeer.ErrRemoved, Removed},
		{fmt.Errorf("%w: cluster ID mismatch", etcdpeer.ErrRefused), OtherCluster},
		{errors.New("member not found"), OtherReason},
	} {
		if got := OfStream(test.err); got != test.want {
			t.Errorf("%v means refusal %d, want %d", test.err, got, test.want)
		}
	}
}
