package console

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// control runs a command of `upkeep local` without a click, as if it was typed into the terminal.
func control(page *browser.Page, line string) {
	page.Eval(`import("/api.js").then((api) => api.command("` + line + `")).then(() => {})`)
}

// A click goes to the member for which the user has filled in the form, even if another one leads by then.
func TestFormOutlastsElection(t *testing.T) {
	longrun.Only(t)
	const key = `.act input[aria-label="Key"]`
	for name, prepare := range map[string]func(page *browser.Page, leader string){
		"button": func(page *browser.Page, _ string) {
			page.Click(".act button", "Cut off")
			page.Fill(key, "typed")
		},
		"terminal": func(page *browser.Page, leader string) {
			page.Fill(key, "typed")
			control(page, "cut "+leader[1:])
		},
	} {
		t.Run(name, func(t *testing.T) {
			page := startVirtual(t)
			first, _, _ := leader(page)
			page.Wait("the actions on the leader", `document.querySelector(".act .who").textContent === "`+first+`"`)
			prepare(page, first)
			page.Wait("another leader", `[...document.querySelectorAll(".members button")].some(
				(b) => b.title.endsWith(": leader") && !b.title.includes("`+first+`"))`)
			page.Click(".act button", "Put")
			url := page.Eval(`import("/api.js").then((api) => api.processes()).then(
				({ members }) => members.find((m) => m.name === "` + first + `").client_url)`).(string)
			want := "put typed hello --endpoints=" + strings.TrimPrefix(url, "http://")
			line := page.Wait("the put", `document.querySelector("footer li code:not(.typed)")?.textContent`).(string)
			if !strings.HasSuffix(line, want) {
				t.Errorf("the page has run %s, want %s", line, want)
			}
		})
	}
}

// A double click on Remove only asks the question.
func TestDoubleClickDoesNotConfirm(t *testing.T) {
	page := startVirtual(t)
	_, second, _ := leader(page)
	page.Click(row(second), "")
	page.Eval(`void addEventListener("dblclick", (e) => { window.asked = e.target.textContent; })`)
	page.DoubleClick(`[aria-label="Actions on `+second+`"] button`, "Remove")
	if asked := page.Wait("the double click", "window.asked"); asked != "Remove "+second+" permanently?" {
		t.Errorf("the button says %q", asked)
	}
	expectCommands(t, page)
}
