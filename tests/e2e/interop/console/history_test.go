package console

import "github.com/upkeep-kv/upkeep/tests/support/browser"

func put(page *browser.Page, key, value string) {
	page.Fill(".panel input[name=key]", key)
	page.Press("Tab")
	page.Type(value)
	page.Press("Tab", "Enter")
	command(page, value)
	page.Wait("the change "+value, "[...document.querySelectorAll('.change')].some((c) => c.ariaLabel.includes(`"+value+"`))")
}

func history(page *browser.Page) {
	page.See("The store is empty") // the console opens with this view while the files are tiny
	page.See("Add sample data")
	put(page, "greeting", "hello")
	put(page, "greeting", "world")
	put(page, "<img src=x onerror=alert(1)>", "<script>alert(2)</script>")
	page.See("<script>alert(2)</script>")
	page.Click(".change.put", "world")
	page.Click(".panel button", "Delete key")
	command(page, "del greeting")
	page.Wait("a tombstone", `document.querySelectorAll(".change.deleted").length === 1`)

	// Putting an old value back starts a new generation of the key.
	page.Click(".change.created", "hello")
	page.Click(".panel button", "Restore this value")
	command(page, "put greeting hello")
	page.Wait("a second generation", `document.querySelectorAll(".life").length === 3`)

	page.Click(".revision", "3")
	page.Click(".panel button", "Read")
	command(page, "--rev=3")
	page.See("world")

	page.Drag(".handle", ".revision", "6")
	page.See("Compact at 6")
	page.Wait("the changes that the compaction would remove", `document.querySelectorAll(".going").length === 3`)
	page.Click(".panel button", "Compact")
	command(page, "compact 6")
	page.Wait("the compaction", `document.querySelectorAll(".change").length === 2`)
	page.See("This read fails")
	page.Wait("the end of the earlier answer", `!document.querySelector(".panel .answer, .change.read")`)

	// Use the keyboard for the same steps: in the grid, on the buttons of a change, and on the compaction line.
	page.Press("Tab")
	page.Focus(".handle")
	page.Press("Tab", "End")
	selected := `document.querySelector(".change.selected")?.ariaLabel || ""`
	page.Wait("a selected change", selected+`.includes("img")`)
	page.Press("ArrowDown")
	page.Wait("the next key", selected+`.startsWith("greeting at revision 6: created as hello")`)
	page.Press("Enter", "Tab", "Enter") // moves from the value to the button Delete key
	page.Wait("a tombstone", `document.querySelectorAll(".change.deleted").length === 1`)
	page.Focus(".handle")
	page.Press("ArrowRight")
	page.See("Compact at 7")
	page.Press("Escape")
	page.Wait("the selection to be cancelled", `!document.body.innerText.includes("Compact at")`)
}
