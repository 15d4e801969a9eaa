package console

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

var screensDir = flag.String("screens", "", "save screens of the console and the playground in this directory")

const sitePath = "/some/path/"

// JavaScript expressions for the playground.
const (
	inner      = `document.querySelector("iframe")?.contentDocument` // the console
	ready      = `document.querySelector("#line")?.disabled === false`
	lastOutput = `([...document.querySelectorAll("#log pre")].at(-1)?.textContent ?? "")`
)

// tab is a page with the playground. Its cluster computes in the browser, so its methods wait much longer than those of the page.
type tab struct {
	*browser.Page
	t *testing.T
}

// until waits until a JavaScript expression is true.
func (p tab) until(goal, expression string) {
	p.t.Helper()
	wait.ForSuccess(p.t, goal, func() error {
		if text := p.Eval("(" + expression + `) ? null : document.body.innerText + "\n" + ` + inner + "?.body?.innerText"); text != nil {
			return fmt.Errorf("the page shows:\n%s", text)
		}
		return nil
	})
}

func (p tab) see(text string) {
	p.t.Helper()
	p.until(text, fmt.Sprintf("document.body.innerText.includes(%q)", text))
}

// shows waits until the first element of the console that matches a selector contains a text.
func (p tab) shows(selector, text string) {
	p.t.Helper()
	p.until(text+" in "+selector, fmt.Sprintf(`%s?.querySelector(%q)?.textContent.includes(%q)`, inner, selector, text))
}

// open opens a link, and waits for its cluster.
func (p tab) open(link string) {
	p.t.Helper()
	p.Eval(`document.querySelector("iframe")?.remove()`) // a new fragment does not replace the page at once
	p.Open(sitePath + link)
	p.Wait("the playground", `document.querySelector("#line") !== null`)
	// A replay may take long, but each of its steps is short.
	const phase = `(document.querySelector("#phase")?.textContent ?? "")`
	for shown := p.Eval(phase); shown != ""; shown = p.Eval(phase) {
		p.until("the next phase", fmt.Sprintf("%s !== %q", phase, shown))
	}
	p.until("the console", ready+" && "+inner+`?.querySelector("nav")`)
}

// enter types a line into the terminal.
func (p tab) enter(line string) {
	p.t.Helper()
	p.until("the terminal", ready)
	p.Fill("#line", line)
	p.Press("Enter")
}

// run enters a line, waits for the end of the command, and checks that its output contains a text.
func (p tab) run(line, want string) {
	p.t.Helper()
	p.enter(line)
	p.ends(line, want)
}

// ends waits until a line is the last one in the terminal and has ended, and checks that its output contains a text.
func (p tab) ends(line, want string) {
	p.t.Helper()
	p.until("the end of "+line, fmt.Sprintf(`[...document.querySelectorAll("#log .run code")].at(-1)?.textContent === %q && !document.querySelector("#log .stop")`, line))
	if got := p.Eval(lastOutput).(string); !strings.Contains(got, want) {
		p.t.Fatalf("%s has printed %q, without %q", line, got, want)
	}
}

// focus gives the keyboard to the first element of the console that matches a selector and contains a text.
func (p tab) focus(selector, text string) {
	p.t.Helper()
	p.until(selector+" with the text "+text, fmt.Sprintf(`((e) => { e?.focus(); return e && e.ownerDocument.activeElement === e; })(
		[...%s?.querySelectorAll(%q) ?? []]
			.find((e) => e.textContent.includes(%q) && !e.disabled && !e.ariaDisabled))`, inner, selector, text))
}

// press presses a button or a link of the console.
func (p tab) press(selector, text string) {
	p.t.Helper()
	p.focus(selector, text)
	p.Press("Enter")
}

// fetch sends a request as the console does. Both parameters are JavaScript: the arguments of fetch, and the result for the response r.
func (p tab) fetch(arguments, result string) any {
	p.t.Helper()
	p.Eval(fmt.Sprintf(`window.fetched = undefined,
		void %s.defaultView.fetch(%s).then(async (r) => { window.fetched = await %s; })`, inner, arguments, result))
	p.until("the response to "+arguments, "window.fetched !== undefined")
	return p.Eval("window.fetched")
}

// state returns the text of the terminal, and all recorded events with their times.
func (p tab) state() string {
	p.t.Helper()
	state := fmt.Sprint(p.Eval(`[...document.querySelectorAll("#log li.run, #log li.call")].map((li) => li.textContent).join("\n")`))
	for after := 0.0; ; {
		answer := p.fetch(fmt.Sprintf(`"recording?after=%d"`, int(after)), `r.json().then(async (a) => ({ last: a.events.at(-1)?.n ?? 0, time: a.time,
			hash: new Uint32Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(JSON.stringify(a.events)))).join() }))`).(map[string]any)
		if state += fmt.Sprint("\n", answer); answer["last"] == 0.0 {
			if after == 0 {
				p.t.Fatal("the recording is empty")
			}
			return state
		}
		after = answer["last"].(float64)
	}
}

// picture saves the screen if the flag -screens is set.
func (p tab) picture(name string) {
	if *screensDir == "" {
		return
	}
	for _, size := range [][2]int{{390, 844}, {1366, 768}} {
		width := size[0]
		p.Size(width, size[1], width == 390)
		p.Eval("new Promise((drawn) => setTimeout(drawn, 1500))")
		if err := os.WriteFile(filepath.Join(*screensDir, fmt.Sprint(name, "-", width, ".png")), p.Picture(), 0o600); err != nil {
			p.t.Fatal(err)
		}
	}
}
