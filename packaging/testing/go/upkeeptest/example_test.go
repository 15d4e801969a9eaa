package upkeeptest_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

// t stands for the parameter of your test.
var t *testing.T

func TestExample(test *testing.T) {
	t = test
	Example()
}

// A lease outlives the leader, and expires in virtual time. The example uses JSON, but any etcd client works.
func Example() {
	etcd := upkeeptest.Start(t)
	endpoint := etcd.Client("worker")[0]
	call := func(path, request, want string) {
		response, err := http.Post("http://"+endpoint+"/v3/"+path, "application/json", strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if got, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(got), want) {
			t.Fatalf("%s: %s, %v", path, got, err)
		}
	}

	call("lease/grant", `{"ID": 7, "TTL": 600}`, `"TTL":"600"`)
	etcd.Kill("leader")
	etcd.Start("leader")
	call("lease/timetolive", `{"ID": 7}`, `"grantedTTL":"600"`)
	etcd.Advance(11 * time.Minute)
	call("lease/timetolive", `{"ID": 7}`, `"TTL":"-1"`)
}
