package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/upkeep-kv/upkeep/server/console"
	"github.com/upkeep-kv/upkeep/tests/browser"
)

// TestReplicationModules runs testdata/replication.js, the tests of the modules that compute the picture of replication.
func TestReplicationModules(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/", console.Page(console.Settings{}))
	mux.Handle("/testdata/", http.StripPrefix("/testdata/", http.FileServer(http.Dir("testdata"))))
	server := httptest.NewServer(mux)
	defer server.Close()
	page := browser.Start(t, server.URL)
	page.Open("/testdata/blank.html")
	for _, failure := range page.Eval(`import("/testdata/replication.js").then((m) => m.run())`).([]any) {
		t.Error(failure)
	}
}
