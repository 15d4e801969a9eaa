package printer

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestFieldsQuoteAnyValue(t *testing.T) {
	for _, value := range []string{"", "\x1b[2J\n\"\\", "\xff\u202e\u00a0é", strings.Repeat("long\n", bufferBytes)} {
		var got strings.Builder
		p, err := New("fields", false, &got)
		if err != nil {
			t.Fatal(err)
		}
		kv := &mvccpb.KeyValue{
			Key: []byte("k"), CreateRevision: 1, ModRevision: 2, Version: 3, Value: []byte(value), Lease: -4,
		}
		if err := p.Print(&clientv3.PutResponse{PrevKv: kv}); err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf(`"RaftTerm" : 0
"PrevKey" : "k"
"PrevCreateRevision" : 1
"PrevModRevision" : 2
"PrevVersion" : 3
"PrevValue" : %q
"PrevLease" : -4
`, value)
		if !strings.HasSuffix(got.String(), want) {
			t.Errorf("got %.300q, want the end %.300q", got.String(), want)
		}
	}
}
