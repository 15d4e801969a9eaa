package cluster_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const largeRangeKeys = 200

// smallPieces makes a member read large ranges in many pieces.
func smallPieces() cluster.Option {
	return cluster.Configure(func(cfg *config.Config) { cfg.MaxRequestBytes = 400_000 })
}

// beginLargeRange returns the unread body of a response that is larger than all buffers on its way.
func beginLargeRange(t *testing.T, c *cluster.Cluster, client *http.Client) io.Reader {
	t.Helper()
	for i := range largeRangeKeys {
		c.Put(fmt.Sprint("k", i), strings.Repeat("x", 30_000))
	}
	resp, err := client.Post(c.Member(0).ClientURL()+"/v3/kv/range", "application/json",
		strings.NewReader(`{"key":"aw==","range_end":"bA=="}`))
	must(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	return resp.Body
}

func isWholeRange(body io.Reader) bool {
	var answer struct{ Kvs []struct{} }
	return json.NewDecoder(body).Decode(&answer) == nil && len(answer.Kvs) == largeRangeKeys
}

// A compaction waits for a range over HTTP, but not for a client that has stopped reading.
func TestRangeOverHTTPDuringCompaction(t *testing.T) {
	for pause, whole := range map[time.Duration]bool{3 * time.Second: true, 10 * time.Second: false} {
		virtual.Test(t, func(t *testing.T) {
			c := cluster.Start(t, cluster.Members(1), smallPieces())
			client, _ := browser(t, c)
			body := beginLargeRange(t, c, client)
			deleted, err := c.Client().Delete(t.Context(), "k", clientv3.WithPrefix())
			must(t, err)
			compacted := make(chan error, 1)
			go func() {
				_, err := c.Client().Compact(t.Context(), deleted.Header.Revision, clientv3.WithCompactPhysical())
				compacted <- err
			}()
			time.Sleep(pause)
			if waits, got := len(compacted) == 0, isWholeRange(body); waits != whole || got != whole {
				t.Errorf("after %v, the compaction waits: %t; the response is complete: %t", pause, waits, got)
			}
			must(t, <-compacted)
		})
	}
}

func TestStoppingMemberAnswersOverHTTP(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		probes := url.URL{Scheme: "http", Host: "127.0.1.1:2381"}
		c := cluster.Start(t, cluster.Members(1), smallPieces(),
			cluster.Configure(func(cfg *config.Config) { cfg.ListenMetricsURLs = []url.URL{probes} }))
		client, _ := browser(t, c)
		m, body := c.Member(0), beginLargeRange(t, c, client)
		upload, sender := io.Pipe()
		stopped := make(chan error, 1)
		go func() {
			fmt.Fprint(sender, `{"key":`)
			time.Sleep(time.Second)
			time.AfterFunc(2*time.Second, func() { fmt.Fprint(sender, `"YQ=="}`); sender.Close() })
			stopped <- m.Server().Close()
		}()
		put, err := client.Post(m.ClientURL()+"/v3/kv/put", "application/json", upload)
		must(t, err)
		if put.Body.Close(); put.StatusCode != http.StatusOK {
			t.Errorf("a put that has begun before the stop gets status %d", put.StatusCode)
		}
		for path, want := range map[string]string{"/readyz": "this member is stopping", "/livez": "200 ok"} {
			if got := request(t, client, "GET", probes.String()+path, ""); !strings.Contains(got, want) {
				t.Errorf("%s: %s", path, got)
			}
		}
		if !isWholeRange(body) {
			t.Error("the range was cut off")
		}
		must(t, <-stopped)
		m.Stop()
	})
}

func TestRenewalsKeepTheConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		client, _ := browser(t, c)
		base, renewal := c.Member(0).ClientURL(), fmt.Sprintf(`{"ID":"%d"}`, grant(t, c.Client(), 60))
		conn, err := client.Transport.(*http.Transport).NewClientConn(t.Context(), "http", base[len("http://"):])
		must(t, err)
		defer conn.Close()
		for range 3 {
			got := request(t, &http.Client{Transport: conn}, "POST", base+"/v3/lease/keepalive", renewal)
			if !strings.Contains(got, `"TTL":"60"`) {
				t.Error(got)
			}
			time.Sleep(time.Second)
		}
	})
}
