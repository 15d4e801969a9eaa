package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/upkeep-kv/upkeep/server/api/console"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// brokenView is a module that replaces the view File. It throws an exception until window.repaired is set.
const brokenView = `export function File() {
	if (!window.repaired) throw new Error("the pages have no order");
	return "The file is visible";
}`

// TestViewThatFails checks that a view that throws an exception shows an explanation, and that the other views keep
// working.
func TestViewThatFails(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/console/", http.StripPrefix("/console", console.Page(console.Settings{})))
	mux.HandleFunc("/console/views/file.js", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/javascript")
		fmt.Fprint(w, brokenView)
	})
	mux.HandleFunc("/v3/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	mux.HandleFunc("/v3/inspect/raft", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"member": {"name": "m1", "member_id": "1"}, "leader": "1", "role": "leader"}`)
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	page := browser.Start(t, server.URL)
	page.Expect("the pages have no order")
	page.Open("/console/#/file")
	page.See("The view “File” has stopped because of an error in the console")
	page.See("the pages have no order")
	page.Click("nav a", "History")
	page.See("The store is empty")
	page.Click("nav a", "File")
	page.See("the pages have no order")
	page.Eval("void (window.repaired = true)")
	page.Click("button", "Try again")
	page.See("The file is visible")
}
