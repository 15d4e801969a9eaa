package console

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// fill clicks the button "Put 1 MiB" in the view File until a member exceeds its quota.
func fill(page *browser.Page) {
	state := `!document.querySelector("footer li.running") && ` +
		`(document.querySelector("h2 .alarm") ? "full" : "not full")`
	for page.Wait("the end of the last put", state) != "full" {
		page.Eval(`[...document.querySelectorAll(".block button")].find((b) => b.textContent === "Put 1 MiB")?.click()`)
	}
}

// recoverByHand takes the three steps in the view File. Once the history is deleted, the view recommends the others.
func recoverByHand(page *browser.Page) {
	page.Click(".steps button", "Compact")
	command(page, "compact")
	page.Click(".steps .next button", "Defragment")
	command(page, "ctl defrag --cluster")
	page.Click(".steps .next button", "Disarm")
	command(page, "alarm disarm")
}

// missAnswers lets the page get no answers from the leader for a moment, as on a busy machine. The view must keep its member and its state.
func missAnswers(page *browser.Page) {
	page.Eval(`void (() => {
		window.view = document.querySelector(".view");
		window.usualFetch = fetch;
		const slow = "members/" + /m(\d+)/.exec(document.querySelector('.members [aria-checked="true"]').textContent)[1] + "/v3/inspect/raft";
		window.fetch = (path, options) => path === slow ? Promise.reject(new Error("too late")) : usualFetch(path, options);
	})()`)
	page.Wait("the warning", `(() => {
		if (!view.isConnected) throw new Error("the view has started anew");
		return document.body.innerText.includes("does not answer: no connection");
	})()`)
	page.Eval(`void (window.fetch = usualFetch)`)
}

// TestFull fills the members up to their quota, and makes them accept writes again: first with the steps in the view File,
// and then with the button in the view Maintenance.
func TestFull(t *testing.T) {
	longrun.Only(t)
	origin, path := startLocal(t, "--unsafe-no-fsync", "--upkeep-settle=100ms", "--quota-backend-bytes=12000000")
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	page.Click("nav a", "File")
	page.See("Put 1 MiB")
	fill(page)
	page.See("so all members refuse writes")
	page.See("The quota counts the whole file")
	if page.Eval(`document.querySelector(".chart .gap, .chart .mark.start") !== null`) == true {
		t.Error("the chart shows the first start of a member as a restart")
	}
	missAnswers(page)
	recoverByHand(page)
	page.Wait("a smaller file in the chart", `/^The file of m\d has (1\.\d MiB|\d+ KiB)/.test(
		document.querySelector(".chart .reading").textContent)`)
	page.Click(".block button", "Put 1 MiB")
	command(page, "put fill")

	fill(page)
	page.Click("nav a", "History")
	page.See("so all members refuse writes")
	page.See("is refused until the alarm is disarmed")
	page.Click(".history button", "Show how to recover")
	page.See("so all members refuse writes")
	page.Wait("the state of the full member",
		`[...document.querySelectorAll("td .alarm")].some((c) => c.textContent === "▲ NOSPACE")`)
	page.Focus(".problem button")
	page.Press("Enter")
	command(page, "maintenance run recover")
	page.Wait("writes to be accepted again", `(() => {
		const text = document.querySelector("main").innerText;
		if (text.includes("Recovering…") && text.includes("No task is running")) throw new Error("the view contradicts itself");
		return document.querySelector(".view") && !document.querySelector(".problem");
	})()`)
}
