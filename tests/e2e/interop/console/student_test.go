package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// compactAhead runs lab 2.1 with the keyboard. A typo must not disturb it. A later compaction than the lab's
// completes the step, but changes what the next one shows.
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
	p.until("the next command", `document.querySelector(".due code")?.textContent.includes("--rev=5")`)
	p.choose(".due button")
	p.see("Repeat the question on a clean cluster")
}

// compactFurther compacts in lab 4.1 before the lab asks for it, and at a later revision. Skip must then defragment.
func compactFurther(p tab) {
	p.open("#seed=1&lesson=lab/4.1")
	for _, button := range []string{".main", ".choices button", ".quiet"} {
		p.choose(button)
	}
	p.labState()
	p.run("etcdctl del big; etcdctl compact $rev --physical", "compacted revision")
	p.choose(".main")
	p.until("the next command", `document.querySelector(".due code")?.textContent.includes("defrag")`)
	p.choose(".quiet")
	p.see("member 2 has free space again")
	p.run("etcdctl endpoint status --endpoints $url2 -w json | jq '.[0].Status.dbSize < 1e6'", "true")
}

// keepTypedAnswer experiments between typing an answer and sending it. Then it repeats the question, and ends the lab.
func keepTypedAnswer(p tab) {
	p.open("#seed=1&lesson=lab/1.1")
	for _, button := range []string{".main", ".choices button", ".quiet", ".quiet"} {
		p.choose(button)
	}
	p.labState()
	p.Fill("#guide input", "8")
	p.run("etcdctl put own 1", "OK")
	p.see("commands of your own")
	p.choose(".main")
	p.see("That counts all changes")
	p.until("a single note", `document.querySelector("#guide").innerText.split("commands of your own").length === 2`)
	p.picture("own-commands")

	p.run("help | grep -cE '^(undo|diff|again) '", "3")
	p.enter("again")
	p.until("a clean cluster", ready+` && !document.querySelector("#log .run") && `+inner+`?.querySelector("nav")`)
	p.finishLab(typedByStudent["lab/1"])
	p.until("the true sentence", `document.querySelector(".end .right > :last-child").innerText.startsWith("In fact")`)
	p.picture("conclusion")
	p.Eval("localStorage.clear()") // finishChapters begins without progress
}

// failToRepair asks for the solution of a mission whose data is gone.
func failToRepair(p tab) {
	p.open("#seed=1&lesson=rescue/restore&sh=rm+nightly.db&sh=hint&sh=hint&sh=hint")
	p.Click("#guide button", "Repair it for me")
	p.see("your changes need another repair")
}

// forgeRepair stops the member of a mission, and then types the lost data instead of restoring it.
func forgeRepair(p tab) {
	p.open("#seed=1&lesson=rescue/restore")
	p.run("etcdctl snapshot save today.db; member stop 1", "")
	p.see("orders/1 cannot be read, because m1 does not answer.")
	p.run("member start 1; retry 9 write 19 orders/# 100B; etcdctl put orders/20 honey", "OK")
	p.see("The orders were written anew")
}

// pasteLongGuide pastes more prose than a link can hold, around a long command.
func pasteLongGuide(p tab) {
	prose, put := strings.Repeat("It's only prose. ", 7000), "etcdctl put long "+strings.Repeat("v", 5000)
	p.open("#seed=1")
	p.enter(prose + "\n$ " + put + "\nOK")
	p.ends(put, "OK")
	p.run("etcdctl del long", "1")
	p.Eval("void (window.isOld = true, setTimeout(() => location.reload()))")
	p.Wait("the reloaded page", "!window.isOld && "+ready)
	p.ends("etcdctl del long", "1")
	p.Click("#log li:nth-child(2) button", "↶")
	p.until("the moment after the guide", ready+` && document.querySelectorAll("#log li").length === 1`)
	p.run("etcdctl get long", "vvv")
}

// watchOnPhone opens each scene in the space that the bars of a phone's browser leave.
func watchOnPhone(p tab) {
	defer p.Size(1366, 768, false)
	p.Size(375, 600, false)
	for name, title := range p.course().Titles {
		if !strings.HasPrefix(name, "scenes/") {
			continue
		}
		p.Open(sitePath + "#read=" + name)
		p.shows("h1", title)
		p.until("Play on the screen in "+name, `((play, frame) => play && frame.getBoundingClientRect().top +
			play.getBoundingClientRect().bottom <= 600)(
			`+inner+`.querySelector(".main"), document.querySelector("iframe"))`)
	}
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
	origin, path := start(t, "learn", "2.1")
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
