package releases

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/support/recorded"
)

// The passwords of the recorded users.
const rootPassword, annPassword = "root's secret", "ann's secret"

// contents returns everything that a member stores, with one fact in each line. The archives contain this text, so its
// format has to stay.
func contents(t *testing.T, root *clientv3.Client) string {
	t.Helper()
	endpoint := root.Endpoints()[0]
	text := must(recorded.Describe(t.Context(), root, endpoint))
	text += fmt.Sprintf("authentication %v\n", must(root.AuthStatus(t.Context())).Enabled)

	newest := must(root.Get(t.Context(), "", clientv3.WithPrefix()))
	text += pairs("key", newest.Kvs)
	compacted := must(root.HashKV(t.Context(), endpoint, 0)).CompactRevision
	oldest := must(root.Get(t.Context(), "", clientv3.WithPrefix(), clientv3.WithRev(compacted)))
	text += pairs("oldest key", oldest.Kvs)
	text += changes(t, root, compacted+1, newest.Header.Revision)

	maintenance := upkeeppb.NewUpkeepClient(root.ActiveConnection())
	text += "policy " + oneLine(must(maintenance.GetPolicy(t.Context(), &upkeeppb.GetPolicyRequest{})).Set) + "\n"
	for _, e := range must(maintenance.History(t.Context(), &upkeeppb.HistoryRequest{})).Events {
		text += fmt.Sprintf("event %d at %d: %s %s %q\n", e.Sequence, e.Time, e.Type, e.Kind, e.Reason)
	}
	return text
}

// changes returns a line for each change in a range of revisions, both inclusive.
func changes(t *testing.T, root *clientv3.Client, first, last int64) (text string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for resp := range root.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(first)) {
		for _, e := range resp.Events {
			text += pairs("change "+e.Type.String(), []*mvccpb.KeyValue{e.Kv})
		}
		if n := len(resp.Events); n > 0 && resp.Events[n-1].Kv.ModRevision >= last {
			return text
		}
	}
	t.Fatalf("the watch has ended before revision %d, after\n%s", last, text)
	return ""
}

// pairs returns a line for each pair. A long value is replaced by its hash.
func pairs(label string, kvs []*mvccpb.KeyValue) string {
	var text strings.Builder
	for _, kv := range kvs {
		value := fmt.Sprintf("%q", kv.Value)
		if len(kv.Value) > 100 {
			value = fmt.Sprintf("%d bytes with SHA-256 %x", len(kv.Value), sha256.Sum256(kv.Value))
		}
		fmt.Fprintf(&text, "%s %q = %s, created %d, modified %d, version %d, lease %x\n",
			label, kv.Key, value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
	}
	return text.String()
}

// oneLine returns a message as JSON, without the spaces that protojson adds at random.
func oneLine(m proto.Message) string {
	var line bytes.Buffer
	must(0, json.Compact(&line, must(protojson.Marshal(m))))
	return line.String()
}

// must panics on an error.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
