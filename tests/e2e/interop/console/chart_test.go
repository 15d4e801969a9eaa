package console

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// story is the console of a virtual cluster, with the functions of testdata/chart.js.
type story struct {
	*browser.Page
	t *testing.T
}

// startStory starts upkeep local with a frozen clock, and opens its console.
func startStory(t *testing.T, flags ...string) story {
	t.Helper()
	script, err := os.ReadFile("testdata/chart.js")
	if err != nil {
		t.Fatal(err)
	}
	local := []string{"local", "--clock=0", "--base-port", strconv.Itoa(ports.FreeWith(t, 10, 20))}
	origin, path := start(t, append(local, flags...)...)
	s := story{browser.Start(t, origin), t}
	s.Size(1366, 768, false)
	s.Open(path)
	bePatient(s.Page)
	s.Wait("the views", `Boolean(document.querySelector("nav a"))`)
	s.Eval(string(script))
	s.Wait("the functions of the story", "Boolean(window.story)")
	return s
}

// do calls functions of the story, one after the other.
func (s story) do(calls ...string) {
	s.t.Helper()
	for _, call := range calls {
		s.Eval("story." + call)
	}
}

// matches waits until the marks and heights of the chart are those of the cluster's history and accounts.
func (s story) matches() {
	s.t.Helper()
	wait.ForSuccess(s.t, "a chart that shows the cluster", func() error {
		if text := s.Eval("story.differences().catch(String)").(string); text != "" {
			return errors.New(text)
		}
		return nil
	})
}

// picture saves the screen of a laptop and of a phone if the flag -screens is set.
func (s story) picture(name string) { tab(s).picture(name) }

// TestChart follows a cluster without a retention into NOSPACE, through its recovery, and over a restart.
func TestChart(t *testing.T) {
	longrun.Only(t)
	s := startStory(t, "--virtual", "--", "--quota-backend-bytes=16777216")
	s.Click("nav a", "File")
	s.Wait("low files", `document.querySelector(".chart path.file")?.getBBox().y >
		0.9 * document.querySelector(".chart line.axis")?.y1.baseVal.value`)
	s.picture("empty")
	s.do("hide(true)", `write(10, 100, (i) => "data/" + i)`)
	for range 8 {
		s.do("write(8, 64)", `pass("4m")`)
	}
	s.do("hide(false)")
	s.matches()
	s.See("no retention")
	s.See("Nothing compacts it")
	s.Wait("the forecast", `document.querySelector(".chart .forecast")?.textContent.includes("full in")`)
	s.picture("no-retention")

	if s.Eval("story.write(200, 128)") != false {
		t.Fatal("the burst has not filled the files")
	}
	s.do(`command("advance 1s")`, `noteAlarms("alarm")`, `pass("5m")`)
	s.matches()
	s.See("so all members refuse puts")
	s.picture("burst")

	s.do("compact()", `pass("3m")`)
	for number := 1; number <= 3; number++ {
		s.do(fmt.Sprintf(`command("defrag %d")`, number), `pass("2m")`)
	}
	s.do(`noteAlarms("disarm")`, `command("disarm")`, "write(8, 64)", `pass("4m")`)
	s.matches()
	s.Wait("one band above the members, from the alarm to its end", `(() => {
		const box = (selector) => document.querySelector(selector).getBoundingClientRect(), band = box(".refused rect");
		// A stem ends at the time of its mark. It begins at the label, which another label can push aside.
		const foot = (kind) => {
			const stem = document.querySelector(".mark." + kind + " .stem");
			return stem.getPointAtLength(stem.getTotalLength()).matrixTransform(stem.getScreenCTM()).x;
		};
		return document.querySelectorAll(".refused rect").length === 1 && band.bottom <= box(".lane").top + 1
			&& Math.abs(band.left - foot("alarm")) < 8 && Math.abs(band.right - foot("disarm")) < 8;
	})()`)
	s.See("8.0 MiB")
	s.picture("recovery")

	s.Focus(".chart svg")
	s.Press("ArrowUp", "ArrowUp", "ArrowDown", "ArrowLeft", "ArrowLeft", "ArrowLeft", "ArrowLeft", "ArrowLeft")
	s.Wait("an explanation", `/had no room|A compaction at/.test(document.querySelector(".reading").textContent)`)
	s.Wait("the story in words", `[...document.querySelectorAll(".spoken li")].filter((li) =>
		li.textContent.includes("1 × defrag") && li.textContent.includes("Its quota is 16.0 MiB")).length === 3`)
	s.Press("Escape")

	s.do(`command("stop 3")`, `command("advance 20m")`)
	s.Wait("a gap until now", `document.querySelector("[data-member=m3] .gap")?.textContent === "does not answer"`)
	s.do(`command("start 3")`, `command("advance 10m")`)
	s.Wait("a gap between two runs", `
		document.querySelectorAll("[data-member=m3] :is(.run, .gap, .mark.start)").length === 4
		&& document.querySelector("[data-member=m3] .gap rect").width.baseVal.value > 50`)
	s.picture("restart")
}

// TestBusyStore checks that no view has gaps while the demo's shop writes and deletes.
func TestBusyStore(t *testing.T) {
	longrun.Only(t)
	s := startStory(t, "--demo")
	s.do(`command("advance 2h")`)
	got := s.Eval(`(async () => {
		const [{ call }, { readStorage }] = await Promise.all([import("/api.js"), import("/storage/read.js")]);
		const read = (known, commits) => readStorage(async (path, body) => {
			if (body.page > 1 && commits-- > 0) return { kind: "free" };
			return call(1, path, body);
		}, known, undefined, 0);
		const first = await read(undefined, 2);
		await story.command("advance 20m");
		return [first, await read(first, Infinity)].map(({ tree }) => [tree.leaves.length > 0, tree.isOvertaken]).join();
	})()`)
	if got != "true,false,true,true" {
		t.Errorf("whether the tree has leaves and is marked as old, after two commits and after endless ones: %v", got)
	}
	s.Click("nav a", "History")
	s.Wait("the row of a packed order", `document.querySelector(".grid")?.textContent.includes("deleted at revision")`)
	s.picture("busy-history")
	waitForAdvance(s)
}

// waitForAdvance checks that the page shows no failure during a long command, and continues afterwards.
func waitForAdvance(s story) {
	const states = `[...document.querySelectorAll(".members .role")].map((role) => role.className).join()`
	s.Click("nav a", "File")
	s.See("The files over time")
	s.do("beginAdvance()")
	s.See("Time passes for a command")
	s.Eval(`void import("/api.js").then((api) => api.call(1, "kv/put", { key: btoa("meanwhile") }))
		.then(() => "done", String).then((result) => { window.result = result; })`)
	s.picture("advance")
	refute(s.t, s.Page, "Cannot load", "does not answer", "cannot be updated")
	if got := s.Eval(states).(string); strings.Contains(got, "off") {
		s.t.Errorf("the members are shown as %s", got)
	}
	before := s.Eval(`document.querySelector("header .figures b").textContent`).(string)
	s.do("endAdvance()")
	if got := s.Wait("the result of the put", "window.result"); got != "done" {
		s.t.Errorf("the put that waited for the command: %s", got)
	}
	s.Wait("a later revision", `document.querySelector("header .figures b").textContent !== "`+before+`"`)
	refute(s.t, s.Page, "Cannot load", "Time passes for a command")
}

// TestChartOfHealthyDay runs upkeep local --demo for most of a day. With -rewrite, it takes the README's picture.
func TestChartOfHealthyDay(t *testing.T) {
	longrun.Only(t)
	s := startStory(t, "--demo")
	s.See("The files over time") // the console opens with it, because the files are not tiny
	s.do("hide(true)", `command("advance 17h59m")`)
	s.do("hide(false)")
	s.matches()
	s.Wait("the turns of the members", `document.querySelectorAll(".lane:has(.mark.defragmentation)").length === 3`)
	s.Wait("a band of two hours", `(([band, axis]) => Math.abs(band / axis - 2 / 18) < 0.02)(
		[".retention .shade", ".lane .axis"].map((it) => document.querySelector(it).getBBox().width))`)
	s.picture("healthy-day")
	if *rewrite {
		s.Size(1280, 768, false)
		s.Eval("new Promise((drawn) => setTimeout(drawn, 1500))")
		savePicture(t, s.Page, "day")
	}
}
