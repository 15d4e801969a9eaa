package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/upkeep-kv/upkeep/server/api/console"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// TestModules runs the tests of the modules that compute the picture of replication and the chart of the files.
func TestModules(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/", console.Page(console.Settings{}))
	mux.Handle("/testdata/", http.StripPrefix("/testdata/", http.FileServer(http.Dir("testdata"))))
	server := httptest.NewServer(mux)
	defer server.Close()
	page := browser.Start(t, server.URL)
	page.Open("/testdata/blank.html")
	for _, file := range []string{"replication.js", "chart-modules.js"} {
		for _, failure := range page.Eval(`import("/testdata/` + file + `").then((m) => m.run())`).([]any) {
			t.Error(failure)
		}
	}
}
