package console

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// TestLab works through a lab of `upkeep learn`. The page shows each step of the lab next to the view that the step
// describes.
func TestLab(t *testing.T) {
	longrun.Only(t)
	origin, path := start(t, "learn", "2.1")
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	page.See("Lab 2.1: What compaction keeps")
	next := func(button string) { page.Click("aside.lab li.open button", button) }
	next("Next")
	next("Run")
	page.See("You will compact at revision 5")
	next("two and three")
	next("Run")
	page.Wait("the compacted history", `document.querySelectorAll(".change").length === 3`)
	next("Run")
	page.See("That is right.")
	next("it is deleted")
	page.See("No. The value two was older")
	next("it stays, because")
	page.See("After a compaction, reads at the compacted revision")
	page.Click("aside.lab button", "+1 hour")
	command(page, "advance 1h")
}

// TestRepeatQuestion disturbs a lab with a click. The page must say so, and continue on a clean cluster.
func TestRepeatQuestion(t *testing.T) {
	longrun.Only(t)
	origin, path := start(t, "learn", "2.1")
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	next := func(button string) { page.Click("aside.lab li.open button", button) }
	predict := func(verdict string) {
		next("all of them")
		next("Run")
		page.See("Read k at revision 5")
		next("Run")
		page.See(verdict)
	}
	next("Next")
	next("Run")
	page.Click("aside.lab button", "+1 hour")
	command(page, "advance 1h")
	predict("On an untouched cluster, the result is: two and three")
	page.Click("aside.lab button", "Repeat the question")
	predict(". The result is: two and three")
}

const ownLab = `# Locks

members: 1
about: A lock that outlives its owner
believed: a lock ends with its owner.
truth: a lock ends with its lease.

## Predict

When does the lock end?

- now
- later

## Answer

After how many seconds?

answer: 110
type: duration in seconds
else: Count again.
why: So it is.
`

// TestOwnLab does a lab from a file. The page must not name the misconception before the end, and must accept an answer with a unit. The store
// is empty, but the page must not offer sample data, which would change the revisions that a lab expects.
func TestOwnLab(t *testing.T) {
	longrun.Only(t)
	file := filepath.Join(t.TempDir(), "own.md")
	if err := os.WriteFile(file, []byte(ownLab), 0o600); err != nil {
		t.Fatal(err)
	}
	origin, path := start(t, "learn", file)
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	page.See("A lock that outlives its owner")
	page.See("The store is empty")
	if text := page.Eval("document.body.innerText").(string); strings.Contains(text, "a lock ends with its owner") || strings.Contains(text, "sample data") {
		t.Errorf("the page reveals or offers too much:\n%s", text)
	}
	page.Click("aside.lab button", "later")
	for _, answer := range []struct{ typed, shows string }{
		{"about 110", "invalid answer: type a duration"}, {"50 s", "Count again."},
		{"110 s", "In fact, a lock ends with its lease."},
	} {
		page.Fill("aside.lab li.open input", answer.typed)
		page.Press("Enter")
		page.See(answer.shows)
	}
}

// TestLabWaitsForPicture runs commands in a lab about replication. Their output must not appear before the picture shows what they did.
func TestLabWaitsForPicture(t *testing.T) {
	longrun.Only(t)
	origin, path := start(t, "learn", "6.1")
	page := browser.Start(t, origin)
	page.Size(1280, 800, false)
	page.Open(path)
	page.Wait("the recording", `document.querySelector(".player")`)
	page.Click("aside.lab li.open button", "Run")
	afterPicture(page, `document.querySelector("aside.lab .output")`, `document.querySelector(".name.off") && document.querySelector(".entry.open")`)
}

// TestMission repairs the broken cluster of a mission with commands that it types into the prompt on the page.
func TestMission(t *testing.T) {
	longrun.Only(t)
	origin, path := start(t, "learn", "rescue", "stuck")
	page := browser.Start(t, origin)
	page.Size(390, 844, true)
	page.Open(path)
	page.See("The packers have nothing to do")
	page.See("Open: All 20 orders have reached the packers.")
	for _, line := range []struct{ typed, shows string }{
		{"member status", "follower"}, {"upkeepctl get packing/next", "48211"}, {"rm packing", "unknown command"}, {"upkeepctl del packing/next", "1"},
	} {
		page.Fill(".prompt input", line.typed)
		page.Click(".prompt button", "Run")
		page.See("$ " + line.typed)
		page.See(line.shows)
	}
	page.See("The cluster is well again")
	page.See("Reached: All 20 orders have reached the packers.")
}

// TestEveryLab plays all labs and missions in the page, with the keyboard alone.
func TestEveryLab(t *testing.T) {
	longrun.Only(t)
	var all [][]string
	for _, label := range lessons.Labels() {
		all = append(all, []string{"learn", label})
	}
	for _, name := range labs.Missions() {
		all = append(all, []string{"learn", "rescue", name})
	}
	for _, args := range all {
		t.Run(strings.Join(args[1:], " "), func(t *testing.T) {
			origin, path := start(t, args...)
			page := browser.Start(t, origin)
			page.Size(1280, 800, false)
			page.Open(path)
			page.Wait("the first step", `document.querySelector("aside.lab li.open")`)
			for range 100 {
				if page.Eval(pressNext) == "end" {
					return
				}
				page.Press("Enter")
				page.Wait("the answer", `![...document.querySelectorAll("aside.lab button:disabled")].some((b) => b.textContent !== "Back")`)
			}
			t.Errorf("the lab has no end:\n%v", page.Eval(`document.querySelector("aside.lab").innerText`))
		})
	}
}

// pressNext focuses a button that continues the lab and has not been pressed at this step yet. If there is none, it focuses the button that
// skips the step. The result is "end" after the last step.
const pressNext = `(() => {
	const panel = document.querySelector("aside.lab");
	if (panel.querySelector(".end")) return "end";
	const step = panel.querySelectorAll("ol li").length;
	window.pressed ||= new Set();
	const next = [...panel.querySelectorAll("li.open button:not([disabled])")].find((b) => !window.pressed.has(step + b.textContent));
	if (next) window.pressed.add(step + next.textContent);
	(next || [...panel.querySelectorAll("button.quiet")].at(-1)).focus();
	return "next";
})()`
