// Package console tests the web console in a browser, mainly with the members of `upkeep local`.
package console

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// TestConsole tests all views, one after the other, on the same cluster. Each view starts with the state that the
// previous ones have left.
func TestConsole(t *testing.T) {
	origin, path := startLocal(t, "--unsafe-no-fsync", "--upkeep-settle=100ms")
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	bePatient(page)
	for _, view := range []struct {
		name string
		play func(*browser.Page)
	}{
		{"history", history}, {"file", file}, {"watchers", watchers}, {"maintenance", maintenance},
		{"storage", storage}, {"phone", phone}, {"replication", replication},
	} {
		if !t.Run(view.name, func(t *testing.T) { view.play(page.For(t)) }) {
			return
		}
	}
}

// bePatient gives each request of the page at least 10 s. After a late answer, the page regards the member as silent, and hides some of its buttons.
func bePatient(page *browser.Page) {
	page.Eval(`void (AbortSignal.timeout = ((after) => (ms) => after(Math.max(ms, 10000)))(AbortSignal.timeout.bind(AbortSignal)))`)
}

// command waits until the given command is the last one that the console has recorded, and has succeeded.
func command(page *browser.Page, line string) {
	page.Wait("success of "+line, `[...document.querySelectorAll("footer li.done code")].at(-1)?.textContent.includes(`+"`"+line+"`)")
}

// afterPicture waits for a text of the page. The test fails if the picture does not show by then what the text says. Both parameters are
// JavaScript expressions.
func afterPicture(page *browser.Page, text, picture string) {
	page.Wait(text, `(() => {
		if (!(`+text+`)) return false;
		if (!(`+picture+`)) throw new Error("the text appeared before the picture");
		return true;
	})()`)
}
