package playground

import (
	"context"
	"encoding/json"
	"io"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// get is a read that the user has typed. The console draws its way; see storage/gets.js.
type get struct {
	Member uint64 `json:"member,string"`
	// Key is the first key of the response, or the requested key if Count is 0.
	Key   []byte `json:"key"`
	Count int    `json:"count"`
	// Asked is the requested revision, or 0. Current is the revision of the store, and Found that of the first value.
	Asked   int64 `json:"asked"`
	Current int64 `json:"current"`
	Found   int64 `json:"found"`
	// Number distinguishes equal reads.
	Number int64 `json:"number"`
}

// noteGet implements command.Host.Got.
func (t *Tab) noteGet(key string, revision int64, r *clientv3.GetResponse) {
	g := &get{
		Member: r.Header.GetMemberId(), Key: []byte(key), Count: len(r.Kvs),
		Asked: max(0, revision), Current: r.Header.GetRevision(), Number: t.gets.Add(1),
	}
	if len(r.Kvs) > 0 {
		g.Key, g.Found = r.Kvs[0].Key, r.Kvs[0].ModRevision
	}
	t.lastGet.Store(g)
}

// tellGet writes the last get, or null.
func (t *Tab) tellGet(_ context.Context, _ string, out io.Writer) error {
	return json.NewEncoder(out).Encode(t.lastGet.Load())
}
