// The tests whose names contain "Fails" fail on purpose.
package check

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func put(t *testing.T, endpoints []string, value string) {
	response, err := http.Post("http://"+endpoints[0]+"/v3/kv/put", "application/json", strings.NewReader(`{"key":"YSZi","value":"`+value+`"}`)) // the key a&b
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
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
	etcd := upkeeptest.Start(t)
	before := etcd.Status()
	etcd.Advance(2 * time.Minute)
	if passed := etcd.Status().Time.Sub(before.Time); passed.Round(time.Second) != 2*time.Minute {
		t.Errorf("%v passed", passed)
	}
	for _, m := range before.Members {
		if m.State != "serving" {
			t.Errorf("%+v", m)
		}
	}
}

func TestPassesWithFlags(t *testing.T) {
	if etcd := upkeeptest.Start(t, "--members=1", "--tls"); len(etcd.Client("a")) != 1 || etcd.TLS.CA == "" {
		t.Errorf("%+v", etcd)
	}
}
