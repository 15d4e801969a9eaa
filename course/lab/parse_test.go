package lab

import (
	"strings"
	"testing"
)

const good = `# A title

about: Things
believed: one thing,
  on two lines
members: 3
spare: 1
flags: --pre-vote=false --enable-pprof
minutes: 7

## Read

A first **paragraph**
of two lines.

A second one.

## Do
Text above.
view: history
$ upkeepctl put k "two words"
note now = Revision of upkeepctl get k
! upkeepctl get k --rev=$now --endpoints=$url4
note next = now + 1

## Predict
Which?
- one
- two

## Answer
What?
answer: next
if 4: Wrong,
  since it is four.
else: Look.
why: Because
of this.

## Answer
Which?
- one
  right if works: upkeepctl get k
- two, on
  two lines
  right if Count of upkeepctl get k --prefix = 2
  else: No.
- three
  right if now < next
- never

else: Look again.
why: So it is.

## Files
- a/b.go: does
  this
- T.f in a/b.go: does
- etcd server/c.go: does that
`

func TestParse(t *testing.T) {
	l, err := Parse("x.md", good)
	if err != nil {
		t.Fatal(err)
	}
	if l.About != "Things" || l.Believed != "one thing, on two lines" || l.Members != 3 || l.Spare != 1 || l.Minutes != 7 || strings.Join(l.Flags, "|") != "--pre-vote=false|--enable-pprof" {
		t.Errorf("settings %+v", l)
	}
	if text := l.Steps[0].Text; text != "A first **paragraph** of two lines.\n\nA second one." {
		t.Errorf("text %q", text)
	}
	do := l.Steps[1]
	if do.Text != "Text above." || do.View != "history" || len(do.Actions) != 4 || do.Actions[0].Fails || !do.Actions[2].Fails ||
		do.Actions[3].Value != (Value{Note: "now", Plus: 1}) {
		t.Errorf("step %+v", do)
	}
	typed, choices := l.Steps[3].Question, l.Steps[4].Question
	if typed.Why != "Because of this." || typed.Reasons[0] != (Reason{"4", "Wrong, since it is four."}) || typed.Else != "Look." {
		t.Errorf("question %+v", typed)
	}
	if c := choices.Choices[1]; c.Text != "two, on two lines" || c.Else != "No." || c.Right != (Condition{
		Operator: Equal, A: Value{Field: "Count", Command: "upkeepctl get k --prefix"}, B: Value{Literal: "2"},
	}) {
		t.Errorf("choice %+v", c)
	}
	if len(l.Files) != 3 || l.Files[0] != (File{Path: "a/b.go", Does: "does this"}) || l.Files[1].Func != "T.f" || !l.Files[2].Etcd {
		t.Errorf("files %+v", l.Files)
	}
}

// TestMistakes checks that each mistake is reported with its line.
func TestMistakes(t *testing.T) {
	for _, c := range []struct{ old, mistaken, want string }{
		{"# A title", "", "x.md:1: a lab begins with its title"},
		{"members: 3", "members: many", "x.md:6: members must be 1 to 5"},
		{"minutes: 7", "flags 5: --pre-vote", "x.md:9: there is no member 5"},
		{"--pre-vote=false", "--pre-vow=false", "x.md:8: flag provided but not defined: --pre-vow"},
		{"minutes: 7", "hours: 7", `x.md:9: unknown setting "hours: 7"`},
		{"minutes: 7", "shell: zsh", "x.md:9: shell must be bash"},
		{"note next = now + 1", "$ rm k", `x.md:24: unknown command "rm"; it needs the setting "shell: bash"`},
		{"## Read", "## Reed", `x.md:11: unknown step "Reed"`},
		{"A first", "# A first", "x.md:13: the lab already has a title"},
		{"$ upkeepctl put", "$ upkeeptcl put", `x.md:21: unknown command "upkeeptcl"`},
		{`"two words"`, `"two words`, "x.md:21: missing closing quote"},
		{"=$now", "=$then", "x.md:23: $then is neither a note defined above"},
		{"$url4", "$url5", "x.md:23: there is no member 5; the members are 1 to 4"},
		{"view: history", "view: keys", `x.md:20: the console has no view "keys"`},
		{"note next = now + 1", "note next = later", "x.md:24: invalid value later"},
		{"note next = now + 1", "$ kill 5", "x.md:24: there is no member 5"},
		{"note next = now + 1", "$ wait 5", "x.md:24: wait needs a duration"},
		{"note next = now + 1", "$ printf x", "x.md:24: printf needs a text and a program"},
		{"note next = now + 1", "$ start 2 --nosuch", "x.md:24: flag provided but not defined: --nosuch"},
		{"note next = now + 1", "$ set-clock 2", "x.md:24: set-clock needs an argument"},
		{"## Read", "## Before\nText", "x.md:12: Before has only commands"},
		{"## Predict", "## Rescue", "x.md:26: a Rescue step must be the first one"},
		{"note next = now + 1", "$ write k", "x.md:24: write needs a number"},
		{"note next = now + 1", "$ write 5 k 5TB", `x.md:24: "5TB" is not a size`},
		{"note next = now + 1", "$ timeout upkeepctl watch k", "x.md:24: timeout needs a number"},
		{"note next = now + 1", "And text.", "x.md:24: text must come before"},
		{"- two\n\n", "\n", "x.md:26: a Predict step needs at least two choices"},
		{"why: Because\nof this.", "", `x.md:31: an Answer step needs a line "why: ..."`},
		{"answer: next\n", "", "x.md:31: an Answer step needs choices"},
		{"right if works:", "right if working:", `x.md:43: invalid condition "working: upkeepctl get k"`},
		{"else: Look again.\n", "", "x.md:48: this choice needs a line"},
		{"- a/b.go: does", "- a/b.go", "x.md:57: a source file needs a line such as"},
	} {
		text := strings.Replace(good, c.old, c.mistaken, 1)
		if text == good {
			t.Errorf("the lab does not contain %q", c.old)
		}
		if _, err := Parse("x.md", text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q for %q:\n%v\nwant %s", c.mistaken, c.old, err, c.want)
		}
	}
	if _, err := Parse("x.md", ""); err == nil {
		t.Error("an empty file was accepted as a lab")
	}
}

func FuzzParse(f *testing.F) {
	f.Add(good)
	f.Fuzz(func(t *testing.T, text string) {
		if l, err := Parse("x.md", text); (l == nil) != (err != nil) {
			t.Errorf("%v, %v", l, err)
		}
	})
}

func TestEncodings(t *testing.T) {
	const text = "# Größe\r\n## Answer\r\nHow many?\r\n\r\nanswer: 1\r\nelse: No.\r\nwhy: So.\r\n"
	wide := []byte{0xff, 0xfe}
	for _, letter := range text {
		wide = append(wide, byte(letter), 0)
	}
	for _, saved := range []string{text, "\ufeff" + text, string(wide)} {
		if l, err := Parse("lab.md", saved); err != nil || l.Title != "Größe" || len(l.Steps) != 1 {
			t.Errorf("%q: %v, %v", saved, l, err)
		}
	}
	for _, saved := range []string{string(wide[2:]), string(wide[:len(wide)-1]), "# Gr\xf6\xdfe\n"} {
		if _, err := Parse("lab.md", saved); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("%q: %v", saved, err)
		}
	}
}
