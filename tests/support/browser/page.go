package browser

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// Page is a page in a browser. Its methods wait for the elements and texts that they need, and fail the test if these
// do not appear in time.
type Page struct {
	t        testing.TB
	origin   string
	driver   driver
	expected *[]string // texts of errors that do not fail the test
}

func (p *Page) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// Open navigates to a path of the origin.
func (p *Page) Open(path string) {
	p.t.Helper()
	p.must(p.driver.navigate(p.origin + path))
	p.Wait("page", "document.body !== null")
}

// Expect allows errors that contain the text. Other errors in the page still fail the test.
func (p *Page) Expect(text string) { *p.expected = append(*p.expected, text) }

// For returns the same page for use in a subtest. A failure of the page then fails the subtest.
func (p *Page) For(t testing.TB) *Page {
	sub := *p
	sub.t = t
	return &sub
}

// Size sets the size of the window and the preferred color scheme, dark or light.
func (p *Page) Size(width, height int, dark bool) {
	p.t.Helper()
	p.must(p.driver.resize(width, height))
	p.must(p.driver.prefer(dark, false))
}

// Move lets the page move its pictures. After [Page.Size], it shows them one step at a time, for users who prefer reduced motion.
func (p *Page) Move() {
	p.t.Helper()
	p.must(p.driver.prefer(false, true))
}

// Eval evaluates a JavaScript expression and returns its value. If the value is a promise, Eval waits for its result.
func (p *Page) Eval(expression string) any {
	p.t.Helper()
	value, err := p.driver.evaluate(expression)
	if err != nil {
		p.t.Fatalf("%s: %v", expression, err)
	}
	return value
}

// Wait evaluates a JavaScript expression until its value is neither null, false nor empty, and returns that value. If
// the browser leaves the page in the meantime, Wait continues on the next page. awaited describes the value in the
// failure message.
func (p *Page) Wait(awaited, expression string) any {
	p.t.Helper()
	const pause = 30 * time.Millisecond
	for until := time.Now().Add(patience); time.Now().Before(until); time.Sleep(pause) {
		value, err := p.driver.evaluate(expression)
		if err != nil && !errors.Is(err, errLeftPage) {
			p.t.Fatalf("%s: %v", expression, err)
		}
		if value != nil && value != false && value != "" {
			return value
		}
	}
	p.t.Fatalf("waiting for %s timed out after %s; the page shows:\n%v", awaited, patience, p.Eval("document.body.innerText"))
	return nil
}

// See waits until the page shows the text.
func (p *Page) See(text string) {
	p.t.Helper()
	p.Wait(fmt.Sprintf("%q", text), "document.body?.innerText.includes("+quote(text)+")")
}

// Focus waits until the page has an element that matches the selector, and gives it the keyboard focus.
func (p *Page) Focus(selector string) {
	p.t.Helper()
	p.Wait(selector, "(element => { element?.focus(); return element !== null })(document.querySelector("+quote(selector)+"))")
}

// place is a JavaScript expression. It returns the center of the first visible element that matches a selector and
// contains a text. It returns null as long as the element is disabled or covered by another one.
const place = `(async () => {
	const e = [...document.querySelectorAll(%s)]
		.find((e) => e.textContent.includes(%s) && e.getClientRects().length && !e.disabled && !e.ariaDisabled);
	if (!e) return null;
	e.scrollIntoView({ block: "nearest", inline: "nearest" });
	await new Promise(requestAnimationFrame);
	const box = e.getBoundingClientRect(), x = box.x + box.width / 2, y = box.y + box.height / 2;
	const top = document.elementFromPoint(x, y);
	if (!e.contains(top) && !(top?.contains(e) && top.closest("label, svg g"))) return null;
	window.found = e;
	return { x, y };
})()`

func (p *Page) find(selector, text string) (x, y float64) {
	p.t.Helper()
	at := p.Wait(fmt.Sprintf("a clickable element %s with the text %q", selector, text), fmt.Sprintf(place, quote(selector), quote(text))).(map[string]any)
	return at["x"].(float64), at["y"].(float64)
}

func (p *Page) mouse(kind string, x, y float64, buttons int) {
	p.t.Helper()
	p.must(p.driver.mouse(mouseEvent{Type: kind, X: x, Y: y, Button: "left", Buttons: buttons, ClickCount: 1}))
}

// expectClick is a JavaScript expression. It notes whether the next click reaches the element that place has found. If
// the element no longer contains a text, the page does not get the click: a button may mean the opposite by then.
const expectClick = `void (window.clickCame = false, addEventListener("click", (click) => {
	if (!click.composedPath().includes(found)) return;
	window.clickCame = found.textContent.includes(%s);
	if (!clickCame) { click.stopImmediatePropagation(); click.preventDefault(); }
}, { capture: true, once: true }))`

// Click clicks the first element that matches a CSS selector and contains the text. If the page moves the element or
// changes its text before the click arrives, Click tries again.
func (p *Page) Click(selector, text string) {
	p.t.Helper()
	const tries = 5
	for range tries {
		x, y := p.find(selector, text)
		p.Eval(fmt.Sprintf(expectClick, quote(text)))
		p.mouse("mouseMoved", x, y, 0)
		p.mouse("mousePressed", x, y, 1)
		p.mouse("mouseReleased", x, y, 0)
		if p.Eval("window.clickCame") == true {
			return
		}
	}
	p.t.Fatalf("%s with the text %q moved away from each click", selector, text)
}

// DoubleClick clicks twice in quick succession on the first element that matches a selector and contains the text.
func (p *Page) DoubleClick(selector, text string) {
	p.t.Helper()
	x, y := p.find(selector, text)
	for _, count := range []int{1, 2} {
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			p.must(p.driver.mouse(mouseEvent{Type: kind, X: x, Y: y, Button: "left", ClickCount: count}))
		}
	}
}

// Drag drags the element that matches selector, and drops it on the element that matches target and contains the text.
// If several elements match, Drag uses the first one.
func (p *Page) Drag(selector, target, text string) {
	p.t.Helper()
	toX, toY := p.find(target, text)
	x, y := p.find(selector, "")
	p.mouse("mouseMoved", x, y, 0)
	p.mouse("mousePressed", x, y, 1)
	p.mouse("mouseMoved", (x+toX)/2, (y+toY)/2, 1)
	p.mouse("mouseMoved", toX, toY, 1)
	p.mouse("mouseReleased", toX, toY, 0)
}

// Press presses the keys one after the other. Examples are "Tab", "ArrowLeft" and "a"; "Shift+Tab" holds Shift while
// pressing Tab.
func (p *Page) Press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		plain, shift := strings.CutPrefix(key, "Shift+")
		p.must(p.driver.press(plain, shift))
	}
}

// Type replaces the text of the focused field.
func (p *Page) Type(text string) {
	p.t.Helper()
	p.Eval("document.activeElement.select?.()")
	p.must(p.driver.insert(text))
}

// Paste inserts the text of the clipboard into the focused field.
func (p *Page) Paste() {
	p.t.Helper()
	p.must(p.driver.paste())
}

// Fill clicks a field and replaces its text.
func (p *Page) Fill(selector, text string) {
	p.t.Helper()
	p.Click(selector, "")
	p.Type(text)
}

// SaveDownloads makes the browser save the files that the page downloads in dir.
func (p *Page) SaveDownloads(dir string) {
	p.t.Helper()
	p.must(p.driver.saveDownloads(dir))
}

// Picture returns a screenshot of the window as PNG.
func (p *Page) Picture() []byte {
	p.t.Helper()
	png, err := p.driver.screenshot()
	p.must(err)
	return png
}

func quote(text string) string {
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return string(quoted)
}
