package console

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

const compactAndDefragment = "etcdctl compact $rev --physical; etcdctl defrag --cluster"

// typedByStudent has the answers to the open questions of each lab, and the lines that solve each mission.
var typedByStudent = map[string][]string{
	"lab/1": {"3", "10"}, "lab/2": {"3"}, "lab/6": {"6"}, "lab/9": {"5"}, "lab/11": {"110 s"}, "lab/14": {"2"},
	"lab/16": {"5"}, "lab/18": {"600"}, "lab/20": {"2"},

	"rescue/overwritten": {"etcdctl put shop/database $(etcdctl get shop/database --rev 4 --print-value-only)"},
	"rescue/stuck":       {"etcdctl del packing/next"},
	"rescue/oversized":   {"etcdctl compact $rev --physical; etcdctl defrag", "etcdctl defrag --cluster"},
	"rescue/full":        {compactAndDefragment, "etcdctl alarm disarm"},
	"rescue/returning":   {"etcdctl del --prefix traces/", compactAndDefragment, "etcdctl alarm disarm"},
	"rescue/wiped":       {"member start 3", "member start 3 --rebuild-from-peers"},
	"rescue/damaged":     {"upkeepctl maintenance rebuild m2 --disarm"},
	"rescue/lagging":     {"member remove 3", "member add"},
	"rescue/locked": {"etcdctl del locks/invoices", "for id in $(etcdctl lease list | tail -n 2); do " +
		"etcdctl lease timetolive $id --keys | grep workers/1 && etcdctl lease revoke $id; done"},
	"rescue/restore": {
		"etcdctl snapshot save today.db", "etcdutl snapshot restore nightly.db --data-dir /var/lib/restored",
		"etcd --data-dir /var/lib/restored",
	},
	"rescue/majority": {"member stop 1", "member start 1 --force-new-cluster"},
}

type course struct {
	Chapters []struct{ Stops, More []string }
	Titles   map[string]string
}

func (p tab) course() (c course) {
	text := p.Eval(`fetch("` + sitePath + `course.json").then((r) => r.text())`).(string)
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		p.t.Fatal(err)
	}
	return c
}

// finishChapters finishes the first chapter with the keyboard, or all of them with -every-lesson. Each lesson on the
// path must lead to the next one.
func finishChapters(p tab) {
	p.Open(sitePath)
	p.see("Start chapter 1")
	p.picture("map")
	c := p.course()
	if !*everyLesson {
		c.Chapters = c.Chapters[:1]
	}
	var path, more []string
	for _, chapter := range c.Chapters {
		if path = append(path, chapter.Stops...); *everyLesson {
			more = append(more, chapter.More...)
		}
	}
	next := p.Eval(`document.querySelector("#start").hash`).(string)
	for _, name := range slices.Concat(path, more) {
		if next != "" && slices.Contains(path, name) && !strings.HasSuffix(next, "="+name) {
			p.t.Errorf("the path leads to %s instead of %s", next, name)
		}
		next = ""
		p.t.Run(name, func(t *testing.T) { next = tab{p.For(t), t}.finish(name, c.Titles[name]) })
	}
	p.Open(sitePath + "?later")
	p.see("Learn how etcd works")
	if done := p.Eval(`document.querySelectorAll("#chapters > .done").length`); done != float64(len(c.Chapters)) {
		p.t.Errorf("at the next visit, %v of %d chapters are done", done, len(c.Chapters))
	}
}

// finish opens a lesson, finishes it, and returns the fragment of the link at its end.
func (p tab) finish(name, title string) string {
	switch kind, _, _ := strings.Cut(name, "/"); kind {
	case "scenes":
		p.Open(sitePath + "#read=" + name)
		p.until("the scene", fmt.Sprintf(`%s?.querySelector("h1")?.textContent === %q`, inner, title))
		p.focus("button", "Play")
		p.Press("End")
	case "source":
		p.Open(sitePath + "#read=" + name)
		p.until("the text", fmt.Sprintf(`document.querySelector("article h1")?.textContent === %q`, title))
		p.Click(`#reader .symbol[aria-pressed="false"]`, "")
		p.until("the selected code", `document.querySelector(".beside pre").textContent.includes(
			document.querySelector('.symbol[aria-pressed="true"]').textContent.split(".").at(-1))`)
	case "lab":
		p.open("#seed=1&lesson=" + name)
		p.finishLab(typedByStudent[name])
	case "rescue":
		p.open("#seed=1&lesson=" + name)
		p.run("hint", "Hint 1 of 3")
		p.see("Show a hint (2 left)")
		p.picture(strings.ReplaceAll(name, "/", "-") + "-sick")
		for _, line := range typedByStudent[name] {
			if p.labState().Finished {
				p.t.Fatalf("the mission has ended before %s", line)
			}
			p.run(line, "")
		}
	}
	const onward = `(` + inner + `?.querySelector(".onward")
	  ?? document.querySelector(":is(#reader, #bench):not([hidden]) .onward"))`
	p.until("the end", onward+fmt.Sprintf(` && localStorage["upkeep-progress"]?.split(" ").includes(%q)`, name))
	p.picture(strings.ReplaceAll(name, "/", "-"))
	return p.Eval(onward + ".hash").(string)
}

type labState struct {
	Step              int
	Finished, Strayed bool
	Steps             []struct {
		Kind, Verdict     string
		Commands, Choices []string
		Ran               int
	}
}

// labState waits until the guide shows the present state of the lab, and returns this state.
func (p tab) labState() (s labState) {
	p.t.Helper()
	p.until("the response of the lab", `document.querySelector("#guide").ariaBusy === "false"`)
	if err := json.Unmarshal([]byte(p.fetch(`"lab"`, "r.text()").(string)), &s); err != nil {
		p.t.Fatal(err)
	}
	if !s.Finished {
		p.until("the current step", fmt.Sprintf(`document.querySelector("#guide progress").value === %d &&
			document.querySelectorAll(".open .ran").length === %d`, s.Step, s.Steps[s.Step].Ran))
	}
	return s
}

// choose presses a button of the current step.
func (p tab) choose(selector string) {
	p.t.Helper()
	p.labState()
	p.Focus("#guide .open " + selector)
	p.Press("Enter")
}

// finishLab types each command that the guide shows, and the given answers. It tries choices one after the other.
func (p tab) finishLab(answers []string) {
	tries := map[[2]int]int{}
	s := p.labState()
	for ; !s.Finished; s = p.labState() {
		step := s.Steps[s.Step]
		at := [2]int{s.Step, step.Ran}
		switch tries[at]++; {
		case tries[at] > max(1, len(step.Choices)) || s.Strayed:
			p.t.Fatalf("the lab does not follow at step %d:\n%s", s.Step+1, p.Eval("document.body.innerText"))
		case len(step.Commands) > 0:
			p.run(p.Eval(`document.querySelector(".due code").textContent`).(string), "")
		case len(step.Choices) > 0:
			p.choose(fmt.Sprintf(".choices button:nth-child(%d)", tries[at]))
		case step.Kind == "answer":
			p.Fill("#guide input", answers[0])
			p.Press("Enter")
			answers = answers[1:]
		default:
			p.choose(".main")
		}
	}
	for _, step := range s.Steps {
		if strings.Contains(step.Verdict, "could not be checked") {
			p.t.Error(step.Verdict)
		}
	}
}

// skipLab leaves the commands and the questions of a lab to the program. The lab must not count as done.
func skipLab(p tab) {
	p.open("#seed=1&lesson=lab/2")
	for s := p.labState(); !s.Finished; s = p.labState() {
		// Press Skip. A step without this button has Continue, or the choices of a prediction.
		p.choose(":is(.quiet, .main:not(form *), .choices:not(:has(~ .actions)) button)")
	}
	p.see("this lesson is not marked as done")
	if done := p.Eval(`localStorage["upkeep-progress"] ?? ""`).(string); slices.Contains(strings.Fields(done), "lab/2") {
		p.t.Errorf("these lessons count as done: %s", done)
	}
}

// typeAhead begins again with lab 1, which the last link has opened. It makes two of the three puts too early, and in
// its own way. The lab must not ask for them again.
func typeAhead(p tab) {
	p.Click("#again", "")
	p.until("a new cluster", ready+` && !document.querySelector("#log li") && `+inner+`?.querySelector("nav")`)
	p.run("for key in k other; do echo -n one | etcdctl put $key; done", "OK")
	for _, button := range []string{".main", ".choices button:nth-child(2)", ".due button", ".due button"} {
		p.choose(button)
	}
	p.see("You predicted: 2. That is right.")
	p.run("code 1", "mvcc/write.go")
	p.see("func (tw *storeTxnWrite) put(")
	p.picture("code")
	p.Press("Escape")

	p.run("etcdctl defrag", "Finished")
	p.labState()
	p.Fill("#guide input", "8")
	p.Press("Enter")
	p.Click("#guide .repeat", "")
	p.until("a clean cluster",
		ready+` && document.querySelectorAll("#log li").length === 1 && `+inner+`?.querySelector("nav")`)
	if s := p.labState(); s.Step != 4 || s.Strayed {
		p.t.Errorf("the repeated lab is at step %d: %+v", s.Step+1, s)
	}

	p.Size(390, 844, false)
	p.until("room for the text on a phone", `document.querySelector("#guide .prose").clientHeight > 400`)
	p.Size(1366, 768, false)
}
