package printer

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

type writeCounter struct{ writes, bytes int }

func (c *writeCounter) Write(p []byte) (int, error) {
	c.writes++
	c.bytes += len(p)
	return len(p), nil
}

// A write for each line would take longer than the request. But a watch must show each response at once.
func TestEachResponseIsOneWrite(t *testing.T) {
	r := &clientv3.GetResponse{}
	for range 100 {
		r.Kvs = append(r.Kvs, &mvccpb.KeyValue{Key: []byte("key"), Value: []byte("value")})
	}
	for _, format := range []string{"simple", "fields", "json", "protobuf"} {
		var out writeCounter
		p, err := New(format, false, &out)
		for i := 0; i < 2 && err == nil; i++ {
			err = p.Print(Get{Response: r})
		}
		if err != nil || out.writes != 2 || out.bytes < 2000 {
			t.Errorf("%s: two responses take %+v: %v", format, out, err)
		}
	}
}
