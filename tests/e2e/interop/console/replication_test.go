package console

import (
	"strings"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// row returns the CSS selector of a member's name in the picture of replication.
func row(name string) string { return `.picture .name[aria-label^="` + name + `,"]` }

// act selects a member and clicks one of the buttons for it.
func act(page *browser.Page, name, button string) {
	page.Click(row(name), "")
	page.Click(`[aria-label="Actions on `+name+`"] button`, button)
}

// leader waits until one member leads and at least two others follow. It returns the names of the leader and of two
// followers.
func leader(page *browser.Page) (lead, second, third string) {
	names := page.Wait("a leader", `(() => {
		const roles = [...document.querySelectorAll(".picture .name")].map((m) => m.ariaLabel.split(", "));
		const lead = roles.filter(([, r]) => r === "leader"), rest = roles.filter(([, r]) => r === "follower");
		return lead.length === 1 && rest.length >= 2 && [lead[0][0], rest[0][0], rest[1][0]].join(" ");
	})()`).(string)
	fields := strings.Fields(names)
	return fields[0], fields[1], fields[2]
}

// grow adds a learner, promotes it to a voter and removes it.
func grow(page *browser.Page) {
	page.Click("summary", "Add a member")
	page.Click(".add button", "Add a learner")
	command(page, "add learner")
	page.Wait("a learner", `document.querySelector('`+row("m4")+`')?.ariaLabel.includes("learner")`)
	page.Click(row("m4"), "")
	page.Wait("a promotion, once the learner has caught up", `(() => {
		if (document.body.innerText.includes("3 of 4 voters")) return true;
		[...document.querySelectorAll(".act button")].find((b) => b.textContent === "Promote")?.click();
		return false;
	})()`)
	page.Click(row("m4"), "")
	// The question disappears after some seconds, so the page itself answers it.
	page.Wait("the confirmed removal", `(() => {
		const button = [...document.querySelectorAll('[aria-label="Actions on m4"] button')].find((b) => b.textContent.startsWith("Remove"));
		const asks = button?.textContent === "Remove m4 permanently?";
		button?.click();
		return asks;
	})()`)
	command(page, "member remove")
	page.See("2 of 3 voters")
}

// replication tests the view Replication with a process for each member. In this case, the view shows the logs of the
// members, but not their messages.
func replication(page *browser.Page) {
	page.Click("nav a", "Replication")
	page.See("It commits an entry once 2 of 3 voters have it")
	page.See("Messages are visible with upkeep local --virtual only")
	grow(page)
	first, second, third := leader(page)
	act(page, second, "Make leader")
	command(page, "move-leader")
	page.Wait("the new leader", `document.querySelector('`+row(second)+`').ariaLabel.includes("leader")`)

	// With the keyboard: select a member, put a key through it, and select the new entry.
	page.Focus(row(third))
	page.Press("Enter")
	page.Fill(`.act input[aria-label="Key"]`, "typed")
	page.Press("Tab", "Tab", "Enter")
	command(page, "put typed hello")
	page.Wait("the committed entry in all logs", `[...document.querySelectorAll(".entry.committed")].filter((e) => e.textContent.includes("typed")).length === 3`)
	page.Wait("a mark instead of the members' own entries", `document.querySelector(".picture .folded") && ![...document.querySelectorAll(".entry")].some((e) => e.textContent.includes("publish"))`)
	checkLabels(page)
	page.Focus(".picture .entries")
	page.Press("ArrowDown", "ArrowDown")
	page.See("Committed: no election can remove it")

	act(page, third, "Kill")
	command(page, "kill "+third[1:])
	page.See("One more failure would stop all writes")
	page.Wait("the age of a log that is no longer reported", `/exited, .* old/.test(document.querySelector('`+row(third)+`').ariaLabel)`)
	page.Wait("no revision of this member", `document.querySelector("header .figures b").textContent === "–"`)
	act(page, third, "Start")
	page.See("The cluster tolerates 1 more failure")
	loseEntry(page)
	readEverywhere(page, first)
}

// checkLabels checks what screen readers and voice control need from the picture.
func checkLabels(page *browser.Page) {
	page.Wait("only options in the list of entries", `!document.querySelector(".entries [role]:not([role=option])")`)
	page.Wait("the visible words in each label", `[...document.querySelectorAll(".picture :is(.name, .entry)")].every(
		(e) => e.ariaLabel.includes([...e.querySelectorAll("text")].map((t) => t.textContent).join(", ")))`)
}

// loseEntry works through the experiment in which a leader that is cut off loses an entry.
func loseEntry(page *browser.Page) {
	page.Click("button", "Can a leader lose an entry?")
	page.Click(".experiment button", "Cut off")
	page.Wait("an entry that is not committed", `document.querySelector(".entry.open")?.textContent.includes("red")`)
	page.Click(".experiment button", "Put “blue”")
	page.See("differently. Only one of the two entries can remain")
	page.See("Which entry will all members have")
	page.Wait("a headline that does not answer the question", `!document.querySelector(".headline").textContent.includes("majority")`)
	page.Click(".experiment button", "both")
	afterPicture(page,
		`document.querySelector(".experiment").textContent.includes("Yes, if the entry is not committed")`,
		`document.querySelector(".picture .lost")`)
	page.See("all members have “blue”; you predicted both")
	checkLabels(page)
	page.Click(".picture .lost", "red")
	page.See("It would have been committed once 2 of 3 voters had it")
	leader(page)
}

// readEverywhere cuts off a member, which then has no leader. This member must answer serializable reads, but no
// linearizable ones.
func readEverywhere(page *browser.Page, name string) {
	act(page, name, "Cut off")
	command(page, "cut "+name[1:])
	page.Click("summary", "Read from every member")
	page.Fill(".reads input", "greeting")
	page.Click(".reads button", "Serializable")
	command(page, "--consistency=s")
	page.Click(".reads button", "Linearizable")
	page.Wait("the failed read", `[...document.querySelectorAll(".reads tr")].some((r) => r.textContent.startsWith("`+name+`") && /no answer|no leader|timed out/.test(r.cells[1].textContent))`)
	page.Click(".members button", name)
	for _, view := range []string{"History", "File", "Watchers", "Maintenance"} { // each shows how old its data is
		page.Click("nav a", view)
		page.See(name + " has had no leader since")
	}
	page.Click("nav a", "Replication")
	act(page, name, "Join")
	leader(page)
}
