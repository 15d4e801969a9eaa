package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// startInVirtualTime is like startLocal, with --virtual.
func startInVirtualTime(t *testing.T, flags ...string) (origin, path string) {
	t.Helper()
	port := ports.FreeWith(t, 10, 20)
	return start(t, append([]string{"local", "--virtual", "--base-port", strconv.Itoa(port), "--"}, flags...)...)
}

// startVirtual runs `upkeep local --virtual` with the given flags for its members, and opens the view Replication.
func startVirtual(t *testing.T, flags ...string) *browser.Page {
	t.Helper()
	origin, path := startInVirtualTime(t, flags...)
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	page.Click("nav a", "Replication")
	page.Wait("the recording", `document.querySelector(".player")`)
	return page
}

// TestTime controls the time of a virtual cluster on the page: it stops the time, loses one message, delays another, and looks at an
// earlier moment. It then saves the recording as a page, which must play without the cluster.
func TestTime(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t)
	page.Click(".player button", "Stop time")
	command(page, "hold")
	page.Fill(`.act input[aria-label="Value"]`, "slow")
	page.Press("Tab", "Enter")
	page.Click(".message.append", "")
	page.See("add entry")
	page.Click("button", "Lose this message")
	command(page, "drop")
	page.See("was lost")
	page.Click(".message.append", "")
	page.Click("button", "Delay this message")
	command(page, "delay")
	page.See("arrives 200 ms later")
	page.See("It arrives in 220 ms")
	page.Click(`.player button[title="Next message"]`, "")
	command(page, "step")
	page.Wait("an answer to a later message", `document.querySelector(".message.append-answer")`)
	page.Wait("an entry that is not committed", `document.querySelector(".entry.open")`)
	page.Click(".player button", "Let time run")
	page.Wait("the committed entry in all logs", `[...document.querySelectorAll(".entry.committed")].filter((e) => e.textContent.includes("greeting")).length === 3`)

	page.Wait("the same color in the legend", `getComputedStyle(document.querySelector(".legend-list .committed")).backgroundColor === getComputedStyle(document.querySelector(".entry.committed .box")).fill`)

	// The entries that the members write by themselves share one mark. A click shows them.
	page.Wait("the put alone", `document.querySelectorAll(".entry").length === 3 && document.querySelectorAll(".picture .folded").length === 1`)
	page.Click(".picture .folded", "")
	page.Wait("the other entries", `[...document.querySelectorAll(".entry")].some((e) => e.textContent.includes("publish"))`)
	page.Click(".pan button", "Fold")

	// Show the path of the entry through the code, with the functions that implement its steps.
	page.Click(".entry.committed", "greeting")
	page.See("A majority has it")
	page.See("of its database file")
	page.Click(".walk summary", "")
	page.Wait("the text of a function", `document.querySelector(".walk details[open] pre")?.textContent.startsWith("func ")`)

	// Follow the link to the page of the database file that contains the entry.
	page.Click(".follow a", "of its database file")
	page.See("bucket key, stored on this page")
	page.Press("Backspace")
	page.Wait("the recording", `document.querySelector(".player")`)

	// Go back in time with the keyboard.
	page.Focus(`.player input[type="range"]`)
	page.Press("Home")
	page.Wait("the log before the put", `![...document.querySelectorAll(".entry")].some((e) => e.textContent.includes("greeting"))`)

	alone := openSaved(t, page)
	alone.Click("button", "Play")
	alone.Wait("the recorded put",
		`[...document.querySelectorAll(".entry")].some((e) => e.textContent.includes("greeting"))`)
}

// openSaved saves the recording as a page, and opens this in another browser.
func openSaved(t *testing.T, page *browser.Page) *browser.Page {
	t.Helper()
	page.Eval(`void (URL.createObjectURL = (blob) => { window.saved = blob.text(); return "data:,"; })`)
	page.Click("button", "Save as a page")
	page.Wait("the saved page", "Boolean(window.saved)")
	file := filepath.Join(t.TempDir(), "replication.html")
	if err := os.WriteFile(file, []byte(page.Eval("window.saved").(string)), 0o600); err != nil {
		t.Fatal(err)
	}
	alone := browser.Start(t, "file://")
	alone.Open(file)
	return alone
}

// The picture of a running cluster skips ahead if it is far behind. That of a saved recording must not.
func TestLongRecordingPlaysFromStart(t *testing.T) {
	page := startVirtual(t)
	control(page, "advance 43s")
	const slider = `.player input[type="range"]`
	page.Wait("a long recording", `(({ min, max }) => max - min > 43000)(document.querySelector('`+slider+`'))`)
	alone := openSaved(t, page)
	alone.Move()
	alone.Focus(slider)
	alone.Press("Home")
	alone.Eval(`window.times = []; void new MutationObserver(([{ target }]) => times.push(target.value - target.min))
		.observe(document.querySelector('` + slider + `'), { attributeFilter: ["aria-valuetext"] })`)
	alone.Click("button", "Play")
	if first := alone.Wait("a later moment", "times.find((ms) => ms > 1)").(float64); first > 10000 {
		t.Errorf("the picture has jumped to %v ms", first)
	}
}

// TestTimeRunsWithoutPage stops time on the page, and then reloads or leaves the page. The time of the cluster must then continue.
func TestTimeRunsWithoutPage(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t)
	for _, leave := range []string{"location.reload()", `location.href = "about:blank"`} {
		page.Click(".player button", "Stop time")
		command(page, "hold")
		page.Eval("void (" + leave + ")")
		page.Wait("the page to end", `!document.querySelector("footer li.done")`)
		page.Open("/#/replication")
		page.Click(`.act button.main`, "Put")
		command(page, "put greeting hello") // succeeds only while time runs
	}
}

// TestWordsWaitForPicture puts a key in slow motion. The result and the new revision must not appear before the picture shows that a majority
// has the entry.
func TestWordsWaitForPicture(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t)
	page.Move()
	leader(page)
	revision := `document.querySelector(".figures b").textContent === "2"`
	result := `document.querySelector("footer li.done")`
	page.Click(".act button", "Put")
	afterPicture(page, revision+" || "+result, `document.querySelector(".entry.committed:not(.plain)")`)
	page.Wait("both", revision+" && "+result)

	// If the page gets no more events, the picture cannot catch up, so the result must not wait for it.
	page.Click(".act button", "Put")
	page.Eval(`void (window.fetch = () => Promise.reject(new Error("no connection")))`)
	page.Wait("the result", result)
}

// TestWayOfPut follows a put from the client to the majority and back. The sentence below the picture must describe each step while it is visible.
func TestWayOfPut(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t)
	page.Move()
	first, _, _ := leader(page)
	// The page records what it shows, because a step may have passed before a busy test can look.
	page.Eval(`window.shown = []; void new MutationObserver(() => shown.push({
		caption: document.querySelector(".caption")?.textContent ?? "",
		messages: [...document.querySelectorAll(".message")].flatMap((m) => [...m.classList]),
	})).observe(document.body, { childList: true, subtree: true, characterData: true, attributes: true })`)
	page.Click(".act button", "Put")
	page.Wait("the answer", `document.querySelector(".client.answered")?.textContent.includes("OK")`)
	for _, step := range []struct{ caption, message string }{
		{"A client sends " + first + " the request “put greeting”", "request"},
		{first + ", the leader, has added entry", "append"},
		{"too, and tell", "append-answer"},
		{"A majority has entry", "answer"},
	} {
		together := page.Eval(fmt.Sprintf(`(() => {
			while (shown.length && !shown[0].caption.includes(%q)) shown.shift();
			return Boolean(shown[0]?.messages.includes(%q));
		})()`, step.caption, step.message))
		if together != true {
			t.Fatalf("%q did not appear together with its message", step.caption)
		}
	}
}

// TestLostEntry works through the experiment on a cluster in virtual time, which shows the votes, too.
func TestLostEntry(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t, proc.Steady()...) // the member that is cut off must still lead when the put arrives
	loseEntry(page)
}

// TestPutAfterLeaderSteppedDown holds back the put of the experiment. The page must not claim that the leader has the entry, and must offer
// another attempt.
func TestPutAfterLeaderSteppedDown(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t)
	page.Eval(`void (window.fetch = ((send) => (path, options) => path.endsWith("kv/put") ? new Promise(() => {}) : send(path, options))(fetch))`)
	page.Click("button", "Can a leader lose an entry?")
	page.Click(".experiment button", "Cut off")
	page.See("stopped leading before the put arrived")
	page.Click(".experiment button", "start again")
	page.See("Step 1 of 3")
	leader(page)
}

// TestPictureAfterKill kills a follower. The leader continues to send messages to it. They are lost, so they must not stay in the picture,
// which slows down while a message is under way.
func TestPictureAfterKill(t *testing.T) {
	longrun.Only(t)
	page := startVirtual(t)
	page.Move()
	first, second, _ := leader(page)
	act(page, second, "Kill")
	act(page, first, "Put")
	page.Wait("the committed entry, and no message under way", `!document.querySelector(".message")
		&& [...document.querySelectorAll(".log:not(.off) .entry.committed")].filter((e) => e.textContent.includes("greeting")).length === 2`)
}

// TestLinkToOpenViewKeepsTimeStopped clicks the link to the view that is open under another address. The address
// changes, but the view must stay as it is: a view that is built again lets time run.
func TestLinkToOpenViewKeepsTimeStopped(t *testing.T) {
	origin, path := start(t, "local", "--virtual", "--base-port", strconv.Itoa(ports.FreeWith(t, 10, 20)))
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	page.Wait("the page has taken its token from the address", `!!document.querySelector("nav a")`)
	page.Eval(`location.hash = "#/replication?from=mail"`)
	page.Click(".player button", "Stop time")
	command(page, "hold")
	page.Click("nav a", "Replication")
	page.Wait("the new address", `location.hash === "#/replication"`)
	page.Click(`.player button[title="Next message"]`, "")
	page.Click(".player button", "Let time run")
	command(page, "release")
	page.Click("footer button", "All")
	if n := page.Eval(`[...document.querySelectorAll("footer li code")].filter((e) => e.textContent.includes("hold")).length`); n != 1.0 {
		t.Errorf("the page stopped time %v times, want 1", n)
	}
}
