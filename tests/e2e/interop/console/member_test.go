package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// startMembers runs n members that serve the console.
func startMembers(t *testing.T, n int, flags ...string) *proc.Cluster {
	t.Helper()
	return proc.Start(t, proc.Build(t, "upkeep"), n, append(flags, "--enable-console", "--unsafe-no-fsync")...)
}

// openView opens a view of the console that a member serves at origin. The flags are for the browser.
func openView(t *testing.T, origin, view string, flags ...string) *browser.Page {
	t.Helper()
	page := browser.Start(t, origin, flags...)
	page.Size(1280, 800, false)
	page.Open("/console/#/" + view)
	page.Wait("the console", `Boolean(document.querySelector("nav"))`)
	bePatient(page)
	return page
}

func mustPut(t *testing.T, client *clientv3.Client, key, value string) (revision int64) {
	t.Helper()
	resp, err := client.Put(t.Context(), key, value)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Header.Revision
}

// refute fails the test if the page has one of the texts.
func refute(t *testing.T, page *browser.Page, texts ...string) {
	t.Helper()
	shown := page.Eval("document.body.textContent").(string)
	for _, text := range texts {
		if strings.Contains(shown, text) {
			t.Errorf("the page has the text %q:\n%s", text, page.Eval("document.body.innerText"))
		}
	}
}

// expectCommands checks the beginnings of all commands that the page has recorded, without the name of the program.
func expectCommands(t *testing.T, page *browser.Page, want ...string) {
	t.Helper()
	page.Click("footer > button", "All")
	page.See("once, in each terminal")
	got := page.Eval(`[...document.querySelectorAll("footer li code")].slice(1).map((c) => c.textContent)`).([]any)
	page.Click("footer > button", "Less")
	isSame := len(got) == len(want)
	for i := 0; isSame && i < len(got); i++ {
		_, line, _ := strings.Cut(fmt.Sprint(got[i]), " ")
		isSame = strings.HasPrefix(line, want[i])
	}
	if !isSame {
		t.Errorf("the page has run %q, want %q", got, want)
	}
}

// saveScreen saves the screen if the flag -screens is set.
func saveScreen(t *testing.T, page *browser.Page, name string) {
	t.Helper()
	if *screensDir == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(*screensDir, name+".png"), page.Picture(), 0o600); err != nil {
		t.Fatal(err)
	}
}
