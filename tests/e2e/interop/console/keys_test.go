package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// A compaction concerns all keys, but the grid has at most 100, and only those of its filter.
func TestCompactionCountsAllChanges(t *testing.T) {
	longrun.Only(t)
	member := startMembers(t, 1).Members[0]
	client := member.Client()
	for i := range 600 {
		mustPut(t, client, fmt.Sprintf("key/%03d", i%300), "v")
	}
	page := openView(t, member.ClientURL, "history")
	page.Focus(".handle")
	page.Press("End")
	page.See("Compact at 601")
	page.See("This deletes 300 changes, of which the grid shows 100.")
	page.Fill("input[type=search]", "key/00")
	page.See("This deletes 300 changes, of which the grid shows 10.")
	saveScreen(t, page, "compact")

	enableAuth(t, client)
	logIn(page, "root", "p")
	put(page, "key/00x", "first")
	page.Fill("input[type=search]", "open")
	put(page, "open", "first")
	put(page, "open", "second")
	logOut(page)
	logIn(page, "reader", "q")
	page.Fill("input[type=search]", "open")
	page.Focus(".handle")
	page.Press("End")
	page.See("This deletes an unknown number of changes")
}

// Different keys have different names, and each byte of a value is visible.
func TestBytesThatAreNoText(t *testing.T) {
	member := startMembers(t, 1).Members[0]
	client := member.Client()
	for _, key := range []string{"id", `id\x80`, "id\x80", "id\x81", "id\xe2\x82", "\ufeffid"} {
		mustPut(t, client, key, "\xff")
	}
	mustPut(t, client, "long", strings.Repeat("€", 100)) // the member truncates it within a character
	page := openView(t, member.ClientURL, "history")
	names := page.Wait("the keys", `[...document.querySelectorAll(".names li")].map((li) => li.textContent).join(" ")`)
	if want := `id id\x5cx80 id\x80 id\x81 id\xe2\x82 long \ufeffid`; names != want {
		t.Errorf("the keys are %s, want %s", names, want)
	}
	const value = `document.querySelector(".panel .content")?.textContent`
	page.Click(".change", `\xff`)
	page.Wait("the escaped value", value+` === "\\xff"`)
	saveScreen(t, page, "bytes")
	page.Click(".change", "€")
	page.Wait("the start of the text", value+` === "€".repeat(42)`)
}
