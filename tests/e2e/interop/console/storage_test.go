package console

import (
	"fmt"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// mostly waits until one of the four parts takes more than half of a bar in the view File.
func (p tab) mostly(bar, part string) {
	p.t.Helper()
	p.until(bar+" that is mostly "+part, fmt.Sprintf(
		`((e) => e?.offsetWidth > e?.parentElement.offsetWidth / 2)(%s.querySelector("%s .bar > .%s"))`,
		inner, bar, part))
}

// followTerminal checks that the picture shows the effect of each command, and that a link keeps the view.
func followTerminal(p tab) {
	p.open("#seed=7")
	p.shows(".latest", "The store is empty")
	p.run("etcdctl put color red", "OK")
	p.shows(".page-tree li .written", "2 color = red")
	p.shows(".four", " 0 B of history")
	p.run("etcdctl put color blue", "OK")
	p.shows(".latest", "its old value is history")
	p.shows(".key-index .old", "2")
	p.until("a little history", `/[1-9]\d+ B of history/.test(`+inner+`.querySelector(".four").textContent)`)
	for range 2 { // the second one changes neither the size nor the pages
		p.run("etcdctl defrag", "Finished")
		p.shows(".latest", "A defragmentation has packed")
		p.run("etcdctl get color --rev=2", "red")
		p.shows(".page-tree code.wanted", "2 color = red")
	}

	p.run("write 30 blob 100KB; sleep 1", "revision 33")
	p.shows(".page-tree li:last-child", "33 blob")
	p.mostly(".account", "history")
	p.run("etcdctl get blob --rev=10 | wc -l", "2")
	p.shows(".key-index .wanted", "10")
	p.shows(".page-tree .inner.wanted + .inner.wanted", "branch")
	p.shows(".page-tree .wanted code.wanted", "10 blob")
	p.shows(".page-tree li:last-child", "newer leaves")
	p.run("etcdctl get nothing", "")
	p.shows(".latest", "ends in the index")

	p.run("etcdctl compact 33 --physical", "compacted")
	p.shows(".swatch.freed", "")
	p.shows(".key-index", "compacted at 33")
	p.mostly(".earlier", "history")
	p.mostly(".account", "free")
	p.run("etcdctl defrag", "Finished")
	p.shows(".latest", "A defragmentation has packed")
	p.mostly(".earlier", "free")
	p.mostly(".account", "used")
	p.shows(".lane[data-member=m1] .mark.defragmentation", "defrag")
	p.until("the large file of m3", `/m3 has [\d.]+ MiB/.test(`+inner+`.querySelector(".spoken").textContent)`)

	// These are more keys than the view reads at once.
	p.run(`for k in a b c; do (echo; printf "put $k%s 1\n" $(seq 101); echo; echo) | etcdctl txn; done`, "SUCCESS")
	p.run("etcdctl put zebra 1", "OK")
	p.shows(".key-index", "and more keys")
	p.shows(".key-index dl", "zebra")

	p.run("kill 3", "killed")
	p.shows(".name.off", "m3")
	p.until("visible controls", inner+`.querySelector(".player").getBoundingClientRect().bottom <=
		document.querySelector("iframe").clientHeight`)
	p.until("the view in the link", `location.hash.includes("view=replication")`)
	p.open("#lesson=lab/1&view=watchers")
	p.shows("nav [aria-current]", "Watchers")

	p.run("etcdctl put k kept; write 20 other 10B", "revision 22")
	p.press("nav a", "History")
	p.shows(".value.old", "kept") // its change is scrolled out of view
}

// storage gets a key with a click. Then it keeps the view from reading the file, which must say that it is out of date.
func storage(page *browser.Page) {
	page.Click("nav a", "History")
	put(page, "way", "found")
	page.Eval(`location.hash = "#/storage"`) // as labs name it
	page.Wait("the index at the top", `document.querySelector(".key-index")?.getBoundingClientRect().top < 200`)
	page.Click(".key-index button", "way")
	command(page, "get way")
	page.Wait("the value", `document.querySelector(".page-tree code.wanted")?.textContent.includes("way = found")`)

	page.Eval(`void (window.direct = fetch, window.held = new Promise((release) => { window.release = release; }),
		window.fetch = (path, options) => (options?.body?.includes('"cells"') ? held : Promise.resolve()).then(() => {
			window.sent = options;
			return direct(path, options);
		}))`)
	page.Wait("a request to imitate", "window.sent !== undefined")
	page.Eval(`direct("members/1/v3/kv/put", { headers: sent.headers, method: "POST", body: '{"key":"d2F5"}' })
		.then((response) => response.text())`)
	page.See("This picture is out of date")
	page.Eval("window.fetch = direct; release()")
	page.See("overwrites “way”")
}

// TestPagesFollowTheButtons checks what a class sees on a projector: a button, the bar and the map change together,
// even after a slow answer.
func TestPagesFollowTheButtons(t *testing.T) {
	longrun.Only(t)
	s := startStory(t, "--virtual", "--members=1")
	s.Size(1280, 720, false)
	s.Click("nav a", "File")
	s.Wait("the map", `Boolean(document.querySelector("canvas.map"))`)
	s.Click(".file-steps button", "the pages")
	// The page's clock moves only while the member counts its pages, so a rest after that would never end.
	s.Eval(`void (() => {
		const direct = fetch;
		let now = performance.now() + 1000;
		performance.now = () => now;
		window.fetch = async (path, options) => {
			const response = await direct(path, options);
			if (!options?.body?.includes('"cells"')) return response;
			now += 2000;
			return Response.json({ ...await response.json(), ...window.pretended });
		};
	})()`)
	for _, revision := range []string{"11", "21"} { // a small file needs no rest
		s.do("write(10, 64)", `command("advance 1s")`)
		s.Wait("revision "+revision+" in the tree",
			`[...document.querySelectorAll(".page-tree code b")].at(-1)?.textContent === "`+revision+`"`)
	}
	s.Eval("void (window.pretended = { file_bytes: 8 * 2 ** 30 })") // a large one does, until a click
	s.do("write(1, 64)", `command("advance 1s")`)
	s.See("of m1: 8.0 GiB")
	s.Click(".steps button", "Compact")
	s.See("just freed")
	s.Wait("the button, the bar and the map on one screen", `[".steps button", ".account", "canvas.map"].every((it) => {
		const [box, screen] = [it, "main"].map((name) => document.querySelector(name).getBoundingClientRect());
		return box.top >= screen.top && box.bottom <= screen.bottom;
	})`)
}
