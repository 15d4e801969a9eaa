package console

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

var stepsDir = flag.String("steps", "", "directory in which TestPublishedScenes saves a screenshot of each step of each scene")

// TestScenes tests the pages of `upkeep learn --scenes`, which are recorded anew for this test.
func TestScenes(t *testing.T) {
	longrun.Only(t)
	origin, path := start(t, "learn", "--scenes")
	page := browser.Start(t, origin)
	page.Size(1280, 720, false)
	page.Open(path)
	names := strings.Fields(page.Wait("the list", `[...document.querySelectorAll(".contents .alone")].map((a) => a.textContent).join(" ")`).(string))
	if len(names) != 10 {
		t.Errorf("the scenes are %v", names)
	}
	t.Run("remote", func(t *testing.T) { remote(page.For(t)) })
	t.Run("space", func(t *testing.T) { space(t, page.For(t)) })
	for _, name := range names {
		t.Run(name, func(t *testing.T) { readScene(t, page.For(t), "/"+name) })
	}
}

// TestPublishedScenes opens the pages of docs/scenes without a server.
func TestPublishedScenes(t *testing.T) {
	longrun.Only(t)
	dir := filepath.Join(proc.Root(t), "docs", "scenes")
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	page := browser.Start(t, "file://")
	for _, f := range files {
		if f.Name() == "index.html" {
			continue
		}
		t.Run(f.Name(), func(t *testing.T) {
			page, path := page.For(t), filepath.Join(dir, f.Name())
			readScene(t, page, path)
			if *stepsDir != "" {
				openScene(page, path)
				saveSteps(t, page, strings.TrimSuffix(f.Name(), ".html"))
			}
		})
	}

	// On a phone, the words remain readable, and nothing is wider than the screen.
	openScene(page, filepath.Join(dir, "index.html#cut-off-leader"))
	page.Size(390, 844, true)
	page.Click(".controls button", "Next")
	page.See("m1 is cut off")
	page.Wait("readable words that fit", `document.documentElement.scrollWidth <= 390 && parseFloat(getComputedStyle(document.querySelector(".words")).fontSize) >= 16`)
}

// readScene plays the scene of a page, and compares its words with its picture in each frame.
func readScene(t *testing.T, page *browser.Page, path string) {
	reader, err := os.ReadFile("testdata/scenes.js")
	if err != nil {
		t.Fatal(err)
	}
	openScene(page, path)
	page.Move()
	for _, failure := range page.Eval(string(reader)).([]any) {
		t.Error(failure)
	}
}

// openScene opens a scene, and waits until it shows its first step. The picture does not move.
func openScene(page *browser.Page, path string) {
	page.Size(1280, 720, false)
	page.Eval("window.isOld = true")
	page.Open(path)
	page.Wait("the first step", `!window.isOld && `+atStep(1))
}

func atStep(n int) string {
	return fmt.Sprintf(`document.querySelector(".controls output")?.textContent.startsWith("%d /")`, n)
}

// remote uses the keys of a presenter's remote, from the list through the first scene to the second one.
func remote(page *browser.Page) {
	page.Press("PageDown")
	page.See("Three servers")
	for i, key := range []string{"PageDown", "ArrowRight", "PageDown"} {
		page.Press(key)
		page.Wait("the next step", atStep(i+2))
	}
	page.Click(".options button", "all three")
	page.Wait("the step after the question", atStep(5))
	page.Press("PageUp")
	page.Wait("the question, and the picture before the entry", atStep(4)+` && !document.querySelector(".entry")`)
	page.Press(".")
	page.Wait("a blank screen", `document.body.innerText === ""`)
	page.Press("PageDown")
	page.See("When will the leader answer")
	page.Press("F5")
	page.Wait("the full screen", `document.fullscreenElement !== null && `+atStep(4))
	page.Press("End")
	page.See("You chose “When all three have it”")
	page.Press("PageDown")
	page.Wait("the next scene", `document.querySelector("h1").textContent === "A dead leader" && document.fullscreenElement !== null && `+atStep(1))
	page.Press("f")
	page.Click("a", "All scenes")
	page.See("How a replicated store works")
}

// space stops a message on its way, and lets it continue.
func space(t *testing.T, page *browser.Page) {
	openScene(page, "/put.html")
	page.Press("ArrowRight")
	page.Wait("the second step", atStep(2))
	page.Move()
	// The key is pressed in the page, because the message may have arrived before a busy test could react.
	page.Eval(`void new MutationObserver((_, observer) => {
		if (!document.querySelector(".message")) return;
		observer.disconnect();
		dispatchEvent(new KeyboardEvent("keydown", { key: " " }));
	}).observe(document.body, { childList: true, subtree: true })`)
	page.Press(" ")
	const place = `document.querySelector(".message rect")?.getAttribute("x")`
	stopped := page.Wait("the stopped message", `document.querySelector(".controls .main").textContent === "Play" && `+place)
	if later := page.Eval(`(async () => { for (let i = 0; i < 5; i++) await new Promise(requestAnimationFrame); return ` + place + ` })()`); later != stopped {
		t.Errorf("the message has moved from %v to %v", stopped, later)
	}
	page.Press(" ")
	page.Wait("the message to move", fmt.Sprintf("%s !== %q", place, stopped))
}

func saveSteps(t *testing.T, page *browser.Page, name string) {
	dir := filepath.Join(*stepsDir, name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	for n := range int(page.Eval(`document.querySelectorAll(".controls li").length`).(float64)) {
		page.Wait("the next step", atStep(n+1)+` && document.querySelector(".controls .main").textContent !== "Stop"`)
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%02d.png", n+1)), page.Picture(), 0o600); err != nil {
			t.Fatal(err)
		}
		page.Press("ArrowRight")
	}
}
