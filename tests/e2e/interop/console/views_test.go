package console

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

func file(page *browser.Page) {
	page.Click("nav a", "File")
	page.See("The files over time")
	page.Click(".block button", "Put 1 MiB")
	command(page, "put fill")
	page.Click(".block button", "Put 1 MiB")
	command(page, "put fill")
	page.See("fill")
	scrollToEnd(page)
	page.Wait("the client that writes", `[...document.querySelectorAll("td.address")].some((c) => c.textContent.includes("127.0.0.1:"))`)
	page.Click(".steps button", "Compact")
	command(page, "compact")
	page.Click(".steps button", "Defragment")
	command(page, "ctl defrag --cluster")

	// Move through the map with the keyboard, down to the keys of a page.
	page.Wait("a map", `document.querySelector("canvas.map")?.width > 0`)
	page.Focus("canvas.map")
	page.Press("End", "Home")
	page.See("written by transaction")
	page.Wait("a meta page without a table of keys", `!document.querySelector("canvas.map").parentElement.querySelector("table")`)
	page.Press("ArrowRight", "ArrowRight", "ArrowRight")
	page.See("inspect file --page=3")
	page.Press("Escape")
}

// scrollToEnd makes the view File show its last blocks.
func scrollToEnd(page *browser.Page) {
	page.Wait("the last blocks",
		`(document.querySelector(".once-seen")?.scrollIntoView(), document.querySelector(".halves"))`)
}

func watchers(page *browser.Page) {
	page.Press("4")
	page.See("Watchers of")
	// Watching from a compacted revision must fail.
	page.Fill(`.sentence input[type=number]`, "2")
	page.Click(".sentence button", "Watch")
	page.See("Read the current values, and watch from the revision after them")
	page.Wait("the failure of the command",
		`document.querySelector("footer li.failed")?.textContent.includes("--rev=2")`)
	// A watcher may wait for a revision that does not exist yet.
	page.Fill(`.sentence input[type=number]`, "5000")
	page.Wait("the end of the failure", `!document.querySelector(".sentence .failure")`)
	page.Click(".sentence button", "Watch")
	page.See("waits for 5,000")
	page.Press("1")
	page.Wait("the watcher at revision 5000", `(() => {
		const middle = (e) => e && e.getBoundingClientRect().x + e.getBoundingClientRect().width / 2;
		const column = [...document.querySelectorAll(".revision.next")].find((e) => e.title.startsWith("Revision 5000"));
		return column && Math.abs(middle(column) - middle(document.querySelector(".cursor"))) < 2;
	})()`)
	page.Press("4")
	page.Click("button", "Close")
	page.Fill(`.sentence input[type=number]`, "")
	watchAll(page)
	// The watch continues while the page shows another view.
	page.Press("1")
	put(page, "elsewhere", "seen")
	page.Click("nav a", "Watchers")
	page.Wait("the event", `document.querySelector(".events")?.textContent.includes("elsewhere")`)

	grant(page)
	page.Wait("the event of the key with the lease", `document.querySelector(".events tr")?.textContent.includes("session")`)
	page.Click(`.members [aria-checked="true"]`, "") // keep this member selected
	page.Click("button", "Change the leader")
	command(page, "move-leader")
	page.Wait("the new leader to count down the TTL", `(() => {
		const before = window.remaining;
		window.remaining = parseFloat([...document.querySelectorAll("td.bars .used")].at(-1)?.style.width);
		return window.remaining < before;
	})()`)
	page.Click("td button", "Renew")
	command(page, "lease keep-alive --once")
	page.Click("td button", "Revoke")
	command(page, "lease revoke")
	page.See("3 events")
	page.Click("button", "Close")
}

// watchAll returns when the member has started the watch, so that it sees the next write.
func watchAll(page *browser.Page) {
	page.Click(".sentence button", "Watch")
	page.See("This page watches all keys")
	page.Wait("the start of the watch", `[...document.querySelectorAll("footer li")].at(-1).matches(".done")`)
}

// grant creates the key "session" with a lease that does not expire during the test.
func grant(page *browser.Page) {
	page.Fill(`.sentence input[type=number][required]`, "3000")
	page.Fill(`.sentence input[placeholder=none]`, "session")
	page.Press("Enter")
	command(page, "put --lease=")
}

func maintenance(page *browser.Page) {
	page.Press("5")
	page.See("Members are defragmented when")
	page.Click("button", "Pause all")
	command(page, "maintenance pause")
	page.See("Paused: requested in the console")
	page.Click("button", "Resume all")
	command(page, "maintenance resume")
	page.Click("form button", "Run")
	command(page, "maintenance run defrag --cluster")
	page.See("run ended")
	// Backspace returns to the previous view, as in a slide show.
	page.Press("Backspace")
	page.See("Watchers of")
}

// phone checks that all views and their tables fit on the screen of a phone. Only the grid of the history scrolls sideways.
func phone(page *browser.Page) {
	page.Size(390, 844, false)
	page.Click("nav a", "Watchers")
	watchAll(page)
	grant(page)
	for _, view := range []struct {
		name   string
		tables int
	}{{"Watchers", 3}, {"File", 3}, {"Maintenance", 2}, {"Replication", 0}} {
		page.Click("nav a", view.name)
		if view.name == "File" {
			page.See("list of buckets")
			scrollToEnd(page)
		}
		page.Wait("the tables", fmt.Sprintf(`document.querySelectorAll(".scroll tbody tr:first-child").length >= %d`, view.tables))
		page.Wait("names for all pictures and columns",
			`!document.querySelector('[role=img][aria-label=""]:not([aria-hidden=true]), th:empty')`)
		page.Wait(view.name+" to fit", `[...document.querySelectorAll("nav, main, .scroll")].every((e) => e.scrollWidth <= e.clientWidth)`)
	}
	page.Click("nav a", "Watchers")
	page.Click("button", "Close")
	page.Size(1280, 800, false)
}
