package local

import (
	"net/http"
	"strings"
	"testing"
)

func TestRestartWithFlags(t *testing.T) {
	t.Parallel()
	t.Run("virtual", func(t *testing.T) { restartWithFlags(t, run(t, "--virtual", "--clock=0", "--members=1")) })
	t.Run("processes", func(t *testing.T) { onProcesses(t, restartWithFlags, "--members=1") })
}

func restartWithFlags(t *testing.T, a addresses) {
	// With JSON, the relay in front of a process must know the flag, too.
	acceptsLongTxn := func(want bool) {
		t.Helper()
		body := `{"compare":[` + strings.Repeat(`{"key":"aw=="},`, 199) + `{"key":"aw=="}]}`
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		response, err := client.Post("http://"+a.Endpoints[0]+"/v3/kv/txn", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if (response.StatusCode == http.StatusOK) != want {
			t.Errorf("a transaction with 200 comparisons got %s", response.Status)
		}
	}
	a.must(t, "/kill/1")
	a.must(t, "/restart/1?flags=--max-txn-ops=200")
	for _, wrong := range []string{"--max-txn-ops=many", "--data-dir=other", "--like=etcd"} {
		if code, message := a.post(t, "/restart/1?flags="+wrong); code != http.StatusConflict {
			t.Errorf("%s: %d %s", wrong, code, message)
		}
	}
	acceptsLongTxn(true)
	a.must(t, "/restart/1")
	acceptsLongTxn(true)
	a.must(t, "/reset")
	acceptsLongTxn(false)
}
