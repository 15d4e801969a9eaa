package console

import (
	"bytes"
	"flag"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

var rewrite = flag.Bool("rewrite", false, "take the screenshots of docs/console.md again")

// TestPictures takes the screenshots for docs/console.md.
func TestPictures(t *testing.T) {
	if !*rewrite {
		t.Skip("run with -rewrite to take the screenshots")
	}
	origin, path := startLocal(t, "--unsafe-no-fsync", "--upkeep-settle=100ms", "--quota-backend-bytes=24000000")
	page := browser.Start(t, origin)
	page.Size(1280, 640, false)
	page.Open(path)
	page.Click("nav a", "History")
	page.See("The store is empty")
	save := func(name string) {
		t.Helper()
		savePicture(t, page, name)
	}

	for _, pair := range [][2]string{{"greeting", "hello"}, {"greeting", "world"}, {"config/limit", "10"}, {"config/mode", "fast"}, {"config/limit", "20"}} {
		put(page, pair[0], pair[1])
	}
	page.Click(".change.put", "world")
	page.Click(".panel button", "Delete key")
	command(page, "del greeting")
	put(page, "greeting", "again")
	put(page, "config/mode", "safe")
	page.Click(".change.put", "safe")
	save("history")
	page.Click(".panel .close", "")
	page.Drag(".handle", ".revision", "7")
	page.See("Compact at 7")
	page.See("This deletes")
	save("compaction")
	page.Press("Escape")

	page.Click("nav a", "Replication")
	page.Click("button", "Can a leader lose an entry?")
	page.Click(".experiment button", "Cut off")
	page.Click(".experiment button", "Put “blue”")
	page.See("differently. Only one of the two entries can remain")
	save("replication")
	page.Click(".experiment button", "blue")
	leader(page)

	page.Click("nav a", "File")
	fill(page)
	page.Click("nav a", "Maintenance")
	page.See("Recover takes these steps")
	save("maintenance")
	page.Click("nav a", "File")
	recoverByHand(page)

	page.Click("nav a", "Watchers")
	page.Click(".sentence button", "Watch")
	page.See("This page watches")
	page.Fill(`.sentence label:nth-child(2) input`, "session")
	page.Press("Enter")
	command(page, "put --lease=")
	page.Wait("the event", `document.querySelector(".events")?.textContent.includes("session")`)
	page.Wait("the watcher", `document.querySelector("td.address")`)
	save("watchers")
}

// TestPictureOfMessages takes the screenshot with the messages of an election, in virtual time.
func TestPictureOfMessages(t *testing.T) {
	if !*rewrite {
		t.Skip("run with -rewrite to take the screenshots")
	}
	page := startVirtual(t)
	page.Size(1280, 640, false)
	page.Click("button", "Can a leader lose an entry?")
	page.Click(".experiment button", "Cut off")
	page.See("and leads in term")
	page.Click(".experiment .close", "")
	page.Click(".player button", "Stop time")
	page.Wait("a vote", `(() => {
		if (document.querySelector(".message.vote-answer")) return true;
		document.querySelector('.player button[title="Previous message"]').click();
	})()`)
	page.See("Let time run")
	page.Eval(`document.querySelector("main").scrollTop = 0`)
	savePicture(t, page, "messages")
}

// TestPictureOfScene takes the screenshot for docs/course.md.
func TestPictureOfScene(t *testing.T) {
	if !*rewrite {
		t.Skip("run with -rewrite to take the screenshots")
	}
	page := browser.Start(t, "file://")
	openScene(page, filepath.Join(proc.Root(t), "docs", "scenes", "put.html"))
	page.Click(`[aria-label="Step 8"]`, "")
	page.See("The client has its OK")
	savePicture(t, page, "scene")
}

func savePicture(t *testing.T, page *browser.Page, name string) {
	t.Helper()
	dir := filepath.Join(proc.Root(t), "docs", "console")
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // documentation, readable for all users
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), shrink(t, page.Picture()), 0o644); err != nil { //nolint:gosec // documentation, readable for all users
		t.Fatal(err)
	}
}

// shrink reduces a picture to its 255 most frequent colors. It replaces any other color with the nearest of these. This
// reduces the file to a third of its size, without a visible difference.
func shrink(t *testing.T, picture []byte) []byte {
	t.Helper()
	full, err := png.Decode(bytes.NewReader(picture))
	if err != nil {
		t.Fatal(err)
	}
	box, used := full.Bounds(), map[color.Color]int{}
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			used[full.At(x, y)]++
		}
	}
	var colours color.Palette
	for c := range used {
		colours = append(colours, c)
	}
	slices.SortFunc(colours, func(a, b color.Color) int {
		if used[a] != used[b] {
			return used[b] - used[a]
		}
		return bytes.Compare(fmt.Append(nil, a), fmt.Append(nil, b))
	})
	colours = colours[:min(len(colours), 255)]
	small, nearest := image.NewPaletted(box, colours), map[color.Color]uint8{}
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			c := full.At(x, y)
			i, known := nearest[c]
			if !known {
				i = uint8(colours.Index(c))
				nearest[c] = i
			}
			small.SetColorIndex(x, y, i)
		}
	}
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}
