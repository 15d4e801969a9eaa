package history

import (
	"context"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/internal/harness/diagnosis"
)

func TestCheckAndReset(t *testing.T) {
	test := NewTest(func(context.Context, string) (*mvccpb.KeyValue, error) { return nil, nil }, nil)
	pair := &mvccpb.KeyValue{Key: []byte("lock/1")}
	test.Changes.Expect("lock", pair, "a")
	if unmet := test.Check(t.Context(), true); len(unmet) != 1 || !strings.Contains(test.Report(), "has removed it") {
		t.Errorf("the store lacks the key: %q\n%s", unmet, test.Report())
	}
	test.Changes.Expect("lock", pair, "a")
	test.Reset(diagnosis.Fact{Kind: diagnosis.Began})
	if unmet := test.Check(t.Context(), false); len(unmet) != 0 || strings.Contains(test.Report(), "lock") {
		t.Errorf("after the reset: %q\n%s", unmet, test.Report())
	}
}
