package history

import (
	"context"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
)

func TestCheckAndReset(t *testing.T) {
	test := NewTest(func(context.Context, string) (*mvccpb.KeyValue, error) { return nil, nil }, nil)
	pair := &mvccpb.KeyValue{Key: []byte("lock/1")}
	test.Changes.Expect("lock", pair, "a")
	if unmet := test.Check(t.Context(), true); len(unmet) != 1 || !strings.Contains(test.Report(""), "has removed it") {
		t.Errorf("the store lacks the key: %q\n%s", unmet, test.Report(""))
	}
	test.Changes.Expect("lock", pair, "a")
	test.Reset(diagnosis.Fact{Kind: diagnosis.Began})
	if unmet := test.Check(t.Context(), false); len(unmet) != 0 || strings.Contains(test.Report(""), "lock") {
		t.Errorf("after the reset: %q\n%s", unmet, test.Report(""))
	}
}

func TestGuessOnlyWithoutACause(t *testing.T) {
	test := NewTest(nil, nil)
	test.Reset(diagnosis.Fact{Kind: diagnosis.Began})
	if text := test.Report("a guess"); !strings.HasSuffix(text, "a guess") {
		t.Errorf("without a cause, the report is\n%s", text)
	}
	for _, kind := range []diagnosis.Kind{diagnosis.Written, diagnosis.Expired, diagnosis.Refused} {
		key := diagnosis.Keys{Key: []byte("k")}
		test.Traffic.Add(diagnosis.Fact{Kind: kind, Request: diagnosis.Request{Keys: key, Revision: 2, Lease: 5}})
	}
	if text := test.Report("a guess"); !strings.Contains(text, "Possible cause") || strings.Contains(text, "a guess") {
		t.Errorf("with a cause, the report is\n%s", text)
	}
}
