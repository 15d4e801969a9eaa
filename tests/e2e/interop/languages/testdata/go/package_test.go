// The tests whose names contain "Fails" fail on purpose.
package check

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func post(t *testing.T, endpoints []string, path, body string) {
	response, err := http.Post("http://"+endpoints[0]+"/v3/"+path, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", path, response.Status)
	}
}

func put(t *testing.T, endpoints []string, value string) {
	post(t, endpoints, "kv/put", `{"key":"YSZi","value":"`+value+`"}`) // the key a&b
}

func TestFailsOnItsOwn(t *testing.T) {
	etcd := upkeeptest.Start(t)
	etcd.Kill("leader")
	etcd.SlowDisk("7", time.Second)
}

func TestFailsByExpectation(t *testing.T) {
	etcd := upkeeptest.Start(t)
	put(t, etcd.Client("a"), "MQ==")
	etcd.Expect("a&b")
	put(t, etcd.Client("a"), "Mg==")
}

func TestPasses(t *testing.T) {
	etcd := upkeeptest.Start(t, upkeeptest.LikeEtcd)
	before := etcd.Status()
	etcd.Advance(2 * time.Minute)
	if passed := etcd.Status().Time.Sub(before.Time); passed < 2*time.Minute {
		t.Errorf("%v passed", passed)
	}
	etcd.Defrag(upkeeptest.By(time.Second)) // needs LikeEtcd
	for _, m := range before.Members {
		if m.State != "serving" {
			t.Errorf("%+v", m)
		}
	}
}

func TestPassesWithDeferredRevoke(t *testing.T) {
	etcd := upkeeptest.Start(t)
	a := etcd.Client("a")
	post(t, a, "lease/grant", `{"ID":1,"TTL":60}`)
	defer post(t, a, "lease/revoke", `{"ID":1}`)
	post(t, a, "lock/lock", `{"name":"bG9jaw==","lease":1}`) // the name lock
	etcd.Expect("lock")
	etcd.Advance(time.Second)
}

func TestPassesWithFlags(t *testing.T) {
	if etcd := upkeeptest.Start(t, "--members=1", "--tls"); len(etcd.Client("a")) != 1 || etcd.TLS.CA == "" {
		t.Errorf("%+v", etcd)
	}
}
