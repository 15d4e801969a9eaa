package console

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// compactAhead runs lab 2.1 with the keyboard. A typo must not disturb it, but a later compaction than the lab's must.
func compactAhead(p tab) {
	p.open("#seed=1&lesson=lab/3")
	p.run("etcdctl pt k one", "")
	p.choose(".main")
	p.choose(".due button")
	for range 4 {
		p.labState()
		p.until("the focus on the next Run", `document.activeElement.matches(".due button")`)
		p.Press("Enter")
	}
	p.until("the focus on an answer", `document.activeElement.matches(".choices button")`)
	p.Press(" ")
	if p.see("You predict: only three"); p.labState().Strayed {
		p.t.Error("the typo counts as a command of the student's own")
	}
	p.run("etcdctl compact 6", "compacted revision 6")
	p.choose(".due button")
	p.see("Repeat the question on a clean cluster")
}

// failToRepair asks for the solution of a mission whose data is gone.
func failToRepair(p tab) {
	p.open("#seed=1&lesson=rescue/restore&sh=rm+nightly.db&sh=hint&sh=hint&sh=hint")
	p.Click("#guide button", "Repair it for me")
	p.see("your changes need another repair")
}

// pasteGuide runs commands as guides have them: between prose, with a table, and with a snapshot in any directory.
func pasteGuide(p tab, downloads string) {
	p.open("#seed=1")
	p.enter("Check the member's status:\n$ etcdctl endpoint status -w table")
	p.until("the table", lastOutput+`.includes("ENDPOINT") && !document.querySelector("#log .stop")`)
	p.until("lines that do not wrap, and no prose", `!`+lastOutput+`.includes("unknown command") &&
		getComputedStyle(document.querySelector("#log pre")).whiteSpace === "pre"`)
	p.run("etcdctl snapshot save /tmp/b.db", "Snapshot saved")
	file := filepath.Join(downloads, "b.db")
	wait.ForSuccess(p.t, "the download", func() error { _, err := os.Stat(file); return err })
	if offers := p.Eval(`document.querySelectorAll("a[download]").length`); offers != 1.0 {
		p.t.Errorf("the page offers %v files", offers)
	}
}

// usePhone opens the chapter with the most lessons, upright and sideways.
func usePhone(p tab) {
	defer p.Size(1366, 768, false)
	p.open("#seed=1&lesson=lab/3&sh=etcdctl+put+k+one")
	for _, size := range [][2]int{{360, 740}, {844, 390}, {667, 375}} {
		p.Size(size[0], size[1], false)
		p.Click(".switch label", "Picture")
		p.until("a page that fits", fmt.Sprintf("document.documentElement.scrollWidth <= %d", size[0]))
		p.until("room for the cluster", inner+`.defaultView.innerHeight -
			`+inner+`.querySelector("main").getBoundingClientRect().top > 150`)
	}
}

func TestSpaceChoosesAnAnswer(t *testing.T) {
	longrun.Only(t)
	page := browser.Start(t, "file://")
	openScene(page, filepath.Join(proc.Root(t), "docs", "scenes", "put.html"))
	for page.Eval(`document.querySelector(".options") === null`) == true {
		page.Press("ArrowRight")
	}
	page.Focus(".options button")
	page.Press(" ")
	page.Press("End")
	page.Wait("the verdict on the answer", `document.querySelector(".verdict small")`)
}

// TestLabKeepsTheFocus begins a lab in the console with Enter and Space alone.
func TestLabKeepsTheFocus(t *testing.T) {
	longrun.Only(t)
	origin, path := start(t, "learn", "3")
	page := browser.Start(t, origin)
	page.Open(path)
	page.Focus("aside.lab li.open button")
	for _, next := range []string{"Run", "only three"} {
		page.Press("Enter")
		page.Wait("the focus on "+next, fmt.Sprintf(`document.activeElement.matches("button:enabled") &&
			document.activeElement.textContent.startsWith(%q)`, next))
	}
	page.Press(" ")
	page.See("You predict: only three")
}
