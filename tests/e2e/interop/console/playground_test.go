package console

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

var everyLesson = flag.Bool("every-lesson", true, "play all labs, missions and scenes in the playground")

// TestPlayground builds the static files of the playground, and uses them from a plain web server. Each subtest
// continues where the previous one has ended.
func TestPlayground(t *testing.T) {
	longrun.Only(t)
	first, site, origin := servePlayground(t)
	downloads := t.TempDir()
	first.SaveDownloads(downloads)
	first.Size(1366, 768, false)
	backup := filepath.Join(downloads, "backup.db")

	for _, part := range []struct {
		name string
		play func(tab)
	}{
		{"size", func(p tab) { checkSize(p.t, site) }},
		{"tour", tour},
		{"download", func(p tab) { checkDownload(p.t, backup) }},
		{"link", func(p tab) { sharedLink(p, origin) }},
		{"upload", func(p tab) { upload(p, backup) }},
		{"untrusted links", func(p tab) { untrustedLinks(p, downloads) }},
		{"typing ahead", typeAhead},
		{"own compaction", compactAhead},
		{"later compaction", compactFurther},
		{"typed answer", keepTypedAnswer},
		{"failed repair", failToRepair},
		{"forged repair", forgeRepair},
		{"guide", func(p tab) { pasteGuide(p, downloads) }},
		{"long guide", pasteLongGuide},
		{"phone", usePhone},
		{"scene on a phone", watchOnPhone},
		{"picture", followTerminal},
		{"sandbox", sandbox},
		{"login", logInWithinFrame},
		{"skipping", skipLab},
		{"chapters", finishChapters},
		{"scene", func(p tab) { tryScene(p, site) }},
		{"after the scenes", playSceneLessons},
		{"like bash", likeBash},
		{"keyboard", useKeyboard},
		{"missing files", func(p tab) { missingFiles(p, site) }},
	} {
		if !t.Run(part.name, func(t *testing.T) { part.play(tab{first.For(t), t}) }) {
			t.Log("to repeat the steps, open the playground with", first.Eval("location.hash"))
			return
		}
	}
}

// servePlayground builds the files into the directory site, serves them at origin, and starts a browser.
func servePlayground(t testing.TB) (page *browser.Page, site, origin string) {
	site = t.TempDir()
	server := httptest.NewServer(http.StripPrefix("/some/path", http.FileServer(http.Dir(site))))
	t.Cleanup(server.Close)             // after the browser has ended
	page = browser.Start(t, server.URL) // skips the test before the build
	build := exec.Command(proc.Build(t, "upkeep"), "learn", "--browser", "--save", site)
	build.Dir = proc.Root(t)
	proc.Run(t, build)
	// Go caches the result of this test until a file changes that the test itself has opened.
	if err := os.CopyFS(t.TempDir(), os.DirFS(filepath.Join(build.Dir, "cmd", "playground"))); err != nil {
		t.Fatal(err)
	}
	return page, site, server.URL
}

// BenchmarkPlayground measures the time from opening a link to the result of its first put: at the first visit, and at later ones.
func BenchmarkPlayground(b *testing.B) {
	page, _, _ := servePlayground(b)
	visits := 0
	visit := func() float64 {
		visits++
		page.Open(fmt.Sprintf("%s?visit=%d#seed=7&sh=upkeepctl+put+a+1", sitePath, visits))
		return page.Wait("the put", fmt.Sprintf(`location.search === "?visit=%d" && %s.includes("OK") && performance.now()`, visits, lastOutput)).(float64)
	}
	first := visit()
	for b.Loop() {
		visit()
	}
	b.ReportMetric(first, "ms/first-visit")
}

// checkSize adds up the files that the first page needs, as a web server sends them that compresses text.
func checkSize(t *testing.T, site string) {
	const mostBytes = 10_000_000
	var text bytes.Buffer
	compressed, size := gzip.NewWriter(&text), 0
	err := fs.WalkDir(os.DirFS(site), ".", func(name string, entry fs.DirEntry, err error) error {
		isLater := strings.Contains(name, "scenes/") || strings.HasPrefix(name, "readings/") ||
			name == "console/saved.html"
		if err != nil || entry.IsDir() || isLater {
			return err
		}
		content, err := os.ReadFile(filepath.Join(site, name))
		if strings.HasSuffix(name, ".gz") {
			size += len(content)
		} else if err == nil {
			_, err = compressed.Write(content)
		}
		return err
	})
	if err = errors.Join(err, compressed.Close()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d bytes of program, and %d bytes of text", size, text.Len())
	if size += text.Len(); size > mostBytes {
		t.Errorf("the download has %d bytes, and must have at most %d", size, mostBytes)
	}
}

// tour follows the suggestions of the page.
func tour(p tab) {
	p.open("#seed=7")
	for _, want := range []string{
		"OK", "hello", "Snapshot saved", "database space exceeded", "NOSPACE", "compacted revision", "Finished defragmenting", "NOSPACE", "OK",
		"", "database space exceeded", "passed", "begun recover", "1", ", ", "", "hello",
	} {
		line := p.Eval(`document.querySelector("#tour:not([hidden]) code").textContent`).(string)
		p.run(line, want)
	}
	p.until("the end of the tour", `document.querySelector("#tour").hidden`)
	p.run("upkeepctl get newkey --count-only -w fields", `"Count" : 0`)
	for _, view := range [][2]string{
		{"History", "greeting"}, {"Replication", "Stop time"}, {"File", "pages of 4"}, {"Watchers", "Leases"}, {"Maintenance", "Past events"},
	} {
		p.press("nav a", view[0])
		p.until(view[1]+" in the view "+view[0], fmt.Sprintf(`%s.querySelector("main").textContent.includes(%q)`, inner, view[1]))
		p.picture(strings.ToLower(view[0]))
	}

	p.Fill("#line", "etcdctl endp")
	p.Press("Tab")
	p.until("the completion", `document.querySelector("#line").value === "etcdctl endpoint "`)
	p.Press("ArrowUp", "ArrowUp")
	p.until("an earlier line", `document.querySelector("#line").value === "etcdctl get greeting"`)
}

func checkDownload(t *testing.T, backup string) {
	wait.ForSuccess(t, "the download", func() error { _, err := os.Stat(backup); return err })
	// Unlike the command status, restore checks the hash at the end of the file.
	proc.Run(t, exec.Command(proc.Peer(t, "etcdutl"), "snapshot", "restore", backup, "--data-dir", filepath.Join(t.TempDir(), "data")))
}

// sharedLink adds steps of each kind, and compares the cluster with its replay in another browser. The views have sent many requests to the
// first cluster, and send others to the second.
func sharedLink(p tab, origin string) {
	p.enter("upkeepctl watch greeting")
	p.press("nav a", "Replication")
	p.press("main form button", "Put")
	p.until("the event of the watch", lastOutput+`.includes("PUT")`)
	p.Click("#log .stop", "")
	p.run("export ETCDCTL_ENDPOINTS=$ENDPOINTS; kill leader", "was killed") // which may be m1
	p.run("advance until=leader", "passed")
	p.run("upkeepctl lease grant 100", "granted") // has a random ID
	p.until("a second on the clock", `/&wait=\d+$/.test(location.hash)`)
	p.Eval(`document.querySelector("#clock").textContent === "Freeze" && document.querySelector("#clock").click()`)
	want, link := p.state(), p.Eval("location.hash").(string)

	other := tab{browser.Start(p.t, origin), p.t}
	other.Size(400, 800, true)
	other.open(link)
	if got := other.state(); got != want {
		p.t.Fatalf("the link %s leads to\n%s\ninstead of\n%s", link, got, want)
	}
	other.run("upkeepctl put later 1", "OK")
	other.until("a page that fits", "document.documentElement.scrollWidth <= 400")

	other.Click("#log li:nth-child(2) button", "↶")
	other.until("the moment after the first step", ready+` && document.querySelectorAll("#log li").length === 1`)
	other.run("upkeepctl get greeting -w fields", `"Revision" : 2`)
}

func upload(p tab, backup string) {
	content, err := os.ReadFile(backup)
	if err != nil {
		p.t.Fatal(err)
	}
	drop := func(content string) {
		p.Eval(`(() => {
			const dataTransfer = new DataTransfer();
			dataTransfer.items.add(new File([` + content + `], "dropped.db"));
			document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true }));
		})()`)
	}
	drop("new Uint8Array(33 << 20)")
	p.see("is too large")
	dropBytes := func(content []byte) {
		encoded := base64.StdEncoding.EncodeToString(content)
		drop(fmt.Sprintf("Uint8Array.from(atob(%q), (c) => c.charCodeAt(0))", encoded))
	}
	dropBytes(content)
	p.see("which no link can hold")
	p.run("upkeepctl put own work", "OK")
	dropBytes(p.Picture())
	p.see("dropped.db is not a snapshot")
	dropBytes(content[:len(content)/2])
	p.see("dropped.db cannot be opened")
	p.run("upkeepctl get greeting; upkeepctl get own", "hello\nown\nwork")
	p.Eval("setTimeout(() => location.reload())")
	p.Wait("the reloaded page", `document.body?.innerText.includes("Drop the file here again")`)
}

// untrustedLinks opens links that must be refused, or whose text must stay text. The browser fails the test on a request to another origin.
func untrustedLinks(p tab, downloads string) {
	for _, link := range [][2]string{
		{strings.Repeat("&sh=status", 1001), "more than 1000 steps"},
		{"sh=" + strings.Repeat("x", 100_000), "more than 100000 characters"},
		{"wait=3600&wait=1", "more than an hour"},
		{"call=" + url.QueryEscape("../elsewhere   {}"), "not a command for the cluster"},
		{"seed=-1", "not a number"},
	} {
		p.Eval(fmt.Sprintf("location.hash = %q", link[0]))
		p.see(link[1])
	}

	// A link starts no download, and keeps few files. The typed command comes last, so a download of the link would have begun before it.
	p.open("#seed=1&sh=remove+3" + strings.Repeat("&sh=upkeepctl+snapshot+save+link.db+--endpoints+$url1", 5))
	p.run("upkeepctl snapshot save typed.db --endpoints $url1", "Snapshot saved")
	wait.ForSuccess(p.t, "the download", func() error { _, err := os.Stat(filepath.Join(downloads, "typed.db")); return err })
	if files, _ := filepath.Glob(filepath.Join(downloads, "link*")); len(files) > 0 {
		p.t.Errorf("a link has downloaded %v", files)
	}
	if offers := p.Eval(`document.querySelectorAll("a[download]").length`).(float64); offers > 3 {
		p.t.Errorf("the page keeps %v files", offers)
	}

	const markup = `<img src=x onerror=document.title=1>`
	script := url.QueryEscape("upkeepctl put '" + markup + "' 1 && upkeepctl get --prefix '<'")
	p.Eval(fmt.Sprintf("location.hash = %q", "seed=1&lesson=lab/1&sh="+script))
	p.until("the text of the link", ready+" && "+lastOutput+fmt.Sprintf(".includes(%q)", markup))
	p.until("the key in the console", inner+`?.body?.textContent.includes("<img")`)
	if p.Eval(`document.querySelector("#bench img") ?? `+inner+`.querySelector("img")`) != nil {
		p.t.Error("the text of a link has become an element")
	}
}

func tryScene(p tab, site string) {
	pages, _ := filepath.Glob(filepath.Join(site, "scenes", "*.html")) // cannot fail: the pattern is valid
	for _, page := range pages {
		name := strings.TrimSuffix(filepath.Base(page), ".html")
		if _, known := p.course().Titles["scenes/"+name]; name != "index" && !known {
			p.t.Errorf("the scene %s has no file in cmd/playground/lessons/scenes", name)
		}
	}
	p.Open(sitePath + "scenes/index.html#revisions")
	p.see("The life of a key")
	p.Press("End")
	p.picture("scene")
	link := p.Wait("the link to the playground", `[...document.links].find((a) => a.textContent === "Try it yourself")?.href.replace(origin, "")`)
	p.open(strings.TrimPrefix(link.(string), sitePath))
	p.run("upkeepctl get color --rev=4", "blue")
	p.picture("tried")
}

// playSceneLessons finishes the short labs to which the pages of the scenes lead.
func playSceneLessons(p tab) {
	if !*everyLesson {
		p.t.Skip("run with -every-lesson")
	}
	for name := range p.course().Titles {
		if strings.HasPrefix(name, "scenes/") {
			p.open("#seed=1&lesson=" + name)
			p.finishLab(nil)
		}
	}
}

// missingFiles removes one file at a time. The page must report each of them.
func missingFiles(p tab, site string) {
	for i, name := range []string{"console/vendor/htm.js", "contents.json", "course.json", "guide.js", "course.css"} {
		path := filepath.Join(site, name)
		if err := os.Rename(path, path+".gone"); err != nil {
			p.t.Fatal(err)
		}
		p.Expect(name)
		p.Eval(fmt.Sprintf(`fetch(%q, { cache: "reload" }).then((r) => r.text())`, name))
		p.Open(fmt.Sprintf("%s?visit=%d#lesson=lab/1", sitePath, i))
		text := "(document.body?.innerText + " + inner + "?.body?.innerText + '')"
		// The name of an imported module is known only if the browser has already listed its request.
		message := regexp.QuoteMeta(name)
		if strings.HasSuffix(name, ".js") {
			message += "|a file that it needs,"
		}
		p.until("a message about "+name, fmt.Sprintf("%s.match(%q)", text, "("+message+") cannot be loaded"))
		if err := os.Rename(path+".gone", path); err != nil { // browsers differ in which of two errors comes first
			p.t.Fatal(err)
		}
	}
}
