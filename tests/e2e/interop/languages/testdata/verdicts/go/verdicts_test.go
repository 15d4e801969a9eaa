// The tests whose names contain "Fails" fail on purpose.
package verdicts

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func post(t *testing.T, etcd *upkeeptest.Cluster, path, body string) string {
	t.Helper()
	response, err := http.Post("http://"+etcd.For(t).Client("a")[0]+"/v3/"+path, "", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func TestFailsInAParallelSubtest(t *testing.T) {
	etcd := upkeeptest.Start(t)
	post(t, etcd, "kv/put", `{"key":"aw==","value":"MQ=="}`) // the key k
	etcd.Expect("k")
	t.Run("unrelated", func(*testing.T) {})
	t.Run("put", func(t *testing.T) {
		t.Parallel()
		post(t, etcd, "kv/put", `{"key":"aw==","value":"Mg=="}`)
	})
}

func TestPassesAndFreezes(t *testing.T) { upkeeptest.Start(t).Clock(0) }

func TestPassesByPolling(t *testing.T) {
	etcd := upkeeptest.Start(t)
	if speed := etcd.Status().Speed; speed != 1 {
		t.Fatalf("the speed of the clock is %v", speed)
	}
	post(t, etcd, "lease/grant", `{"ID":7,"TTL":3}`)
	post(t, etcd, "kv/put", `{"key":"aw==","lease":7}`)
	for strings.Contains(post(t, etcd, "kv/range", `{"key":"aw=="}`), "kvs") {
		time.Sleep(100 * time.Millisecond)
	}
}
