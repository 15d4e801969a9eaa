package lab

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/textfile"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Error is a mistake in a lab's file.
type Error struct {
	File string
	Line int
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// Parse parses the text of a lab. Its error lists all mistakes, each as "NAME:LINE: MISTAKE", where NAME is the given
// name of the file. The text is in UTF-8, or in UTF-16 with a byte order mark.
func Parse(name, text string) (*Lab, error) {
	text, err := textfile.Decode([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	p := &parser{file: name, lab: &Lab{Members: 1}, notes: map[string]bool{}, later: map[string]bool{}}
	for line := range strings.Lines(text) {
		if m := noteLine.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			p.later[m[1]] = true
		}
	}
	begun := "" // a condition that continues in the next line
	for i, line := range strings.Split(text, "\n") {
		p.line, line = i+1, begun+strings.TrimSpace(line)
		if begun = ""; continuedCondition.MatchString(line) {
			begun = strings.TrimSuffix(line, `\`)
			continue
		}
		p.take(line)
	}
	p.endStep()
	p.endLab()
	if len(p.errs) > 0 {
		return nil, errors.Join(p.errs...)
	}
	return p.lab, nil
}

var continuedCondition = regexp.MustCompile(`^(right|well|lost) if .* \\$`)

// parser processes a file line by line. The meaning of a line depends on the heading above it.
type parser struct {
	file string
	line int
	errs []error
	lab  *Lab
	step *Step // nil before the first heading and below "Files"
	// files and before are set while the parser reads the lines below the headings "Files" and "Before".
	files, before bool
	// open is the text to which the next line is appended, or nil after an empty line.
	open *string
	// choice is set while the parser reads the lines that belong to a choice. There, "right if" and "else" refer to
	// that choice.
	choice bool
	notes  map[string]bool
	// later contains the names of all notes in the file, including those that the parser has not reached yet. A
	// prediction is checked only after the commands that follow it, so its conditions may use notes that are defined
	// further down.
	later map[string]bool
}

func (p *parser) fail(line int, format string, args ...any) {
	p.errs = append(p.errs, &Error{p.file, line, fmt.Errorf(format, args...)})
}

func (p *parser) take(line string) {
	heading, isHeading := strings.CutPrefix(line, "## ")
	switch {
	case line == "":
		p.open, p.choice = nil, false
	case isHeading:
		p.endStep()
		p.open = nil
		p.heading(strings.TrimSpace(heading))
	case strings.HasPrefix(line, "# "):
		if p.lab.Title != "" {
			p.fail(p.line, "the lab already has a title; steps begin with ##")
		}
		p.lab.Title = strings.TrimSpace(line[2:])
	case p.files:
		p.sourceFile(line)
	case p.before:
		p.prepare(line)
	case p.step == nil:
		p.setting(line)
	case p.item(line):
	case p.open != nil:
		*p.open += " " + line
	default:
		p.paragraph(line)
	}
}

// Views are the views of the console. "storage" is the view File, scrolled to the index and the tree.
var Views = []string{"history", "replication", "file", "watchers", "maintenance", "storage"}

var kinds = []Kind{Read, Predict, Do, See, Answer, Rescue}

func (p *parser) heading(text string) {
	p.files, p.before = strings.EqualFold(text, "files"), strings.EqualFold(text, "before")
	kind := Kind(strings.ToLower(text))
	switch {
	case p.files:
	case p.before && len(p.lab.Steps) > 0:
		p.fail(p.line, "Before must be above the first step")
	case p.before:
	case slices.Contains(kinds, kind):
		p.step = &Step{Kind: kind, Line: p.line}
	default:
		p.fail(p.line, "unknown step %q; the steps are Read, Predict, Do, See, Answer and Rescue, with Before above them and Files at the end", text)
		p.step = &Step{Kind: Read, Line: p.line}
	}
}

// setting parses a line between the title and the first step.
func (p *parser) setting(line string) {
	name, value, ok := strings.Cut(line, ": ")
	number := func(into *int, least, most int) {
		n, err := strconv.Atoi(value)
		if err != nil || n < least || n > most {
			p.fail(p.line, "%s must be %d to %d", name, least, most)
			return
		}
		*into = n
	}
	switch {
	case ok && name == "about":
		p.lab.About = value
		p.open = &p.lab.About
		return
	case ok && name == "believed":
		p.lab.Believed = value
		p.open = &p.lab.Believed
		return
	case ok && name == "truth":
		p.lab.Truth = value
		p.open = &p.lab.Truth
		return
	case ok && name == "members":
		number(&p.lab.Members, 1, 5)
	case ok && name == "spare":
		number(&p.lab.Spare, 1, 4)
	case ok && name == "minutes":
		number(&p.lab.Minutes, 1, 60)
	case ok && name == "shell":
		if p.lab.Shell = value == "bash"; !p.lab.Shell {
			p.fail(p.line, "shell must be bash; for commands without a shell, remove this line")
		}
	case ok && name == "flags":
		p.lab.Flags = append(p.lab.Flags, p.flags(value)...)
	case ok && strings.HasPrefix(name, "flags "):
		n, _ := strconv.Atoi(name[6:]) // 0 if the number is invalid, which checkMember reports
		if err := p.lab.checkMember(name[6:]); err != nil {
			p.fail(p.line, "%w; set the number of members on a line above this one", err)
		}
		if p.lab.FlagsFor == nil {
			p.lab.FlagsFor = map[int][]string{}
		}
		p.lab.FlagsFor[n] = append(p.lab.FlagsFor[n], p.flags(value)...)
	case p.open != nil:
		*p.open += " " + line
		return
	default:
		p.fail(p.line, "unknown setting %q; the settings are about, believed, truth, minutes, members, spare, "+
			"shell and flags, each followed by a colon; steps begin with ##", line)
	}
	p.open = nil
}

// flags parses the flags in text, which must be valid flags of a member.
func (p *parser) flags(text string) []string {
	flags := strings.Fields(text)
	if _, err := config.Parse(flags, nil); err != nil {
		p.fail(p.line, "%w", err)
	}
	return flags
}

// prepare parses a line below "Before".
func (p *parser) prepare(line string) {
	if !strings.HasPrefix(line, "$ ") && !strings.HasPrefix(line, "! ") {
		p.fail(p.line, `Before has only commands, in lines that begin with "$ " or "! "`)
		return
	}
	command := strings.TrimSpace(line[2:])
	p.command(command)
	p.lab.Before = append(p.lab.Before, Action{Line: p.line, Command: command, Fails: line[0] == '!'})
}

var functionIn = regexp.MustCompile(`^(\S+) in (\S+)$`)

func (p *parser) sourceFile(line string) {
	entry, isEntry := strings.CutPrefix(line, "- ")
	if !isEntry && p.open != nil {
		*p.open += " " + line
		return
	}
	path, does, ok := strings.Cut(entry, ": ")
	if !isEntry || !ok {
		p.fail(p.line, "a source file needs a line such as \"- put in mvcc/write.go: what it does\" or \"- etcd put in server/...: ...\"")
		return
	}
	f := File{Path: path, Does: does}
	f.Path, f.Etcd = strings.CutPrefix(path, "etcd ")
	if m := functionIn.FindStringSubmatch(f.Path); m != nil {
		f.Func, f.Path = m[1], m[2]
	}
	p.lab.Files = append(p.lab.Files, f)
	p.open = &p.lab.Files[len(p.lab.Files)-1].Does
}

func (p *parser) paragraph(line string) {
	s := p.step
	if len(s.Actions) > 0 || len(s.Question.Choices) > 0 || s.Question.Right != (Value{}) || len(s.Well) > 0 {
		p.fail(p.line, "text must come before the commands or the question of a step; put it there or start another step")
		return
	}
	if s.Text != "" {
		s.Text += "\n\n"
	}
	s.Text += line
	p.open = &s.Text
}

var (
	noteLine   = regexp.MustCompile(`^note ([a-z][a-z0-9-]*) = (.+)$`)
	reasonLine = regexp.MustCompile(`^if ([^:]+): (.+)$`)
	viewLine   = regexp.MustCompile(`^view: ([a-z]+)$`)
	valueOf    = regexp.MustCompile(`^(.+?) of ((?:` + strings.Join(Programs, "|") + `) .+)$`)
	noteName   = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
	comparison = regexp.MustCompile(`^(.+?) ([=<>]) (.+)$`)
	sum        = regexp.MustCompile(`^(\S+) \+ (\d+)$`)
)

// item parses a line that has a special meaning, such as a command or a choice. It returns false if the line is plain
// text.
func (p *parser) item(line string) bool {
	s := p.step
	if m := viewLine.FindStringSubmatch(line); m != nil {
		if s.View = m[1]; !slices.Contains(Views, s.View) {
			p.fail(p.line, "the console has no view %q; it has %s", s.View, strings.Join(Views, ", "))
		}
		return true
	}
	if line == "only: upkeep" {
		s.OnlyUpkeep = true
		return true
	}
	if line == "run: at once" {
		s.AtOnce = true
		return true
	}
	switch s.Kind {
	case Do, See:
		return p.action(line)
	case Predict, Answer:
		return p.question(line)
	case Rescue:
		return p.rescue(line)
	}
	return false
}

// goal returns the goal to which the current line belongs.
func (p *parser) goal() *Goal { return &p.step.Goals[len(p.step.Goals)-1] }

func (p *parser) rescue(line string) bool {
	if strings.HasPrefix(line, "goal: ") {
		if len(p.step.Goals) == 0 && len(p.step.Well) > 0 {
			p.fail(p.line, `the first goal must be above all lines "well if ..."`)
		}
		p.step.Goals = append(p.step.Goals, Goal{Line: p.line})
		return p.begin(&p.goal().Text, line, "goal: ")
	}
	if text, ok := strings.CutPrefix(line, "well if "); ok {
		c := p.condition(text)
		if p.step.Well, p.open = append(p.step.Well, c), nil; len(p.step.Goals) > 0 {
			p.goal().Well = append(p.goal().Well, c)
		}
		return true
	}
	if strings.HasPrefix(line, "else: ") && len(p.step.Goals) > 0 && len(p.goal().Well) > 0 {
		well := p.goal().Well
		return p.begin(&well[len(well)-1].Else, line, "else: ")
	}
	if text, ok := strings.CutPrefix(line, "lost if "); ok && len(p.step.Goals) > 0 {
		p.goal().Lost, p.open = append(p.goal().Lost, p.condition(text)), nil
		return true
	}
	if strings.HasPrefix(line, "hint: ") {
		p.step.Hints = append(p.step.Hints, "")
		return p.begin(&p.step.Hints[len(p.step.Hints)-1], line, "hint: ")
	}
	return p.action(line) || p.begin(&p.step.Question.Why, line, "why: ")
}

// begin handles a line that may start with prefix, such as "why: ". If it does, begin stores the rest of the line in
// text, to which the next lines are appended, and returns true.
func (p *parser) begin(text *string, line, prefix string) bool {
	rest, ok := strings.CutPrefix(line, prefix)
	if ok {
		*text = strings.TrimSpace(rest)
		p.open = text
	}
	return ok
}

func (p *parser) action(line string) bool {
	a := Action{Line: p.line}
	if m := noteLine.FindStringSubmatch(line); m != nil {
		a.Note, a.Value = m[1], p.value(m[2])
		if memberVariable.MatchString(a.Note) {
			p.fail(p.line, "$%s is already defined; choose another name for the note", a.Note)
		}
		p.notes[a.Note] = true
	} else if strings.HasPrefix(line, "$ ") || strings.HasPrefix(line, "! ") {
		a.Fails = line[0] == '!'
		a.Command = strings.TrimSpace(line[2:])
		p.command(a.Command)
	} else {
		return false
	}
	p.step.Actions = append(p.step.Actions, a)
	p.open = nil
	return true
}

func (p *parser) command(line string) {
	if err := p.lab.checkCommands(line, p.notes); err != nil {
		p.fail(p.line, "%w", err)
	}
}

func (p *parser) question(line string) bool {
	q := &p.step.Question
	if text, ok := strings.CutPrefix(line, "- "); ok {
		q.Choices = append(q.Choices, Choice{Line: p.line, Text: text})
		p.open, p.choice = &q.Choices[len(q.Choices)-1].Text, true
		return true
	}
	if text, ok := strings.CutPrefix(line, "right if "); ok {
		if !p.choice {
			p.fail(p.line, `"right if" belongs below a choice, a line that begins with "- "`)
			return true
		}
		q.Choices[len(q.Choices)-1].Right = p.condition(text)
		p.open = nil
		return true
	}
	if letter, ok := strings.CutPrefix(line, "answer: "); ok && len(q.Choices) > 0 {
		if len(letter) == 1 && int(letter[0]-'a') < len(q.Choices) {
			q.Answer = q.Choices[letter[0]-'a'].Text
		} else {
			p.fail(p.line, "below choices, the answer is the letter of the right one: a to %s", Letter(len(q.Choices)-1))
		}
		p.open, p.choice = nil, false
		return true
	}
	if p.step.Kind == Predict {
		return false
	}
	if text, ok := strings.CutPrefix(line, "proof: "); ok && q.Right != (Value{}) {
		q.Proof, p.open = p.value(text), nil
		return true
	}
	if text, ok := strings.CutPrefix(line, "type: "); ok && q.Right != (Value{}) {
		var err error
		if q.Type, err = parseType(text); err != nil {
			p.fail(p.line, "%w", err)
		}
		p.open = nil
		return true
	}
	if text, ok := strings.CutPrefix(line, "answer: "); ok {
		q.Right = p.value(text)
		p.open, p.choice = nil, false
		return true
	}
	if m := reasonLine.FindStringSubmatch(line); m != nil && q.Right != (Value{}) {
		q.Reasons = append(q.Reasons, Reason{m[1], m[2]})
		p.open = &q.Reasons[len(q.Reasons)-1].Text
		return true
	}
	if p.choice && p.begin(&q.Choices[len(q.Choices)-1].Else, line, "else: ") || p.begin(&q.Else, line, "else: ") {
		return true
	}
	if p.begin(&q.Why, line, "why: ") {
		p.choice = false
		return true
	}
	return false
}

// value parses a number, a duration, a size, a quoted text, the name of a note with an optional number to add, or a
// field such as "Version of upkeepctl get k".
func (p *parser) value(text string) Value {
	if m := sum.FindStringSubmatch(text); m != nil {
		v := p.value(m[1])
		v.Plus, _ = strconv.Atoi(m[2]) // cannot fail: it has only digits
		return v
	}
	if m := valueOf.FindStringSubmatch(text); m != nil {
		p.command(m[2])
		return Value{Field: m[1], Command: m[2]}
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil || hasUnit(text) {
		return Value{Literal: text}
	}
	if unquoted, err := strconv.Unquote(text); err == nil {
		return Value{Literal: unquoted}
	}
	if !noteName.MatchString(text) || !p.notes[text] && !(p.step.Kind == Predict && p.later[text]) {
		p.fail(p.line, "invalid value %s; a value is a number, a \"text\", a note defined above, or FIELD of COMMAND, such as Version of upkeepctl get k", text)
	}
	return Value{Note: text}
}

func (p *parser) condition(text string) Condition {
	for _, operator := range []Operator{Works, Fails} {
		if command, ok := strings.CutPrefix(text, string(operator)+": "); ok {
			p.command(command)
			return Condition{Operator: operator, Command: command}
		}
	}
	m := comparison.FindStringSubmatch(text)
	if m == nil {
		p.fail(p.line, `invalid condition %q; a condition is "works: COMMAND", "fails: COMMAND", or a comparison A = B, A < B or A > B`, text)
		return Condition{}
	}
	return Condition{Operator: Operator(m[2]), A: p.value(m[1]), B: p.value(m[3])}
}

// endStep checks the current step as a whole and adds it to the lab.
func (p *parser) endStep() {
	s := p.step
	p.step, p.choice = nil, false
	if s == nil {
		return
	}
	q := s.Question
	for _, goal := range s.Goals {
		if len(goal.Well) == 0 {
			p.fail(goal.Line, `a goal needs a line "well if ..." below it`)
		}
	}
	switch {
	case s.Kind == Read && s.Text == "":
		p.fail(s.Line, "a Read step needs text")
	case (s.Kind == Do || s.Kind == See) && !slices.ContainsFunc(s.Actions, func(a Action) bool { return a.Command != "" }):
		p.fail(s.Line, `a Do or See step needs a command: a line that begins with "$ ", or with "! " if the command is expected to fail`)
	case s.Kind == Rescue && (len(p.lab.Steps) > 0 || len(s.Well) == 0 || len(s.Actions) == 0 || q.Why == ""):
		p.fail(s.Line, `a Rescue step must be the first one, and needs lines "well if ...", the commands that repair the cluster, and "why: ..."`)
	case s.Kind == Predict && len(q.Choices) < 2:
		p.fail(s.Line, `a Predict step needs at least two choices: lines that begin with "- "`)
	case s.Kind == Answer && len(q.Choices) == 0 && q.Right == (Value{}):
		p.fail(s.Line, `an Answer step needs choices, or a line such as "answer: Version of upkeepctl get k"`)
	case s.Kind == Answer && len(q.Choices) > 0 && q.Right != (Value{}):
		p.fail(s.Line, "an Answer step has either choices or an answer line, not both")
	case s.Kind == Answer && len(q.Choices) > 0 && q.Answer == "" && !q.hasConditions():
		p.fail(s.Line, `at least one choice needs a line "right if ...", or the step a line such as "answer: b"`)
	case s.Kind == Answer && q.Why == "":
		p.fail(s.Line, `an Answer step needs a line "why: ...", which is shown after the right answer`)
	}
	if s.Kind == Answer && q.Else == "" {
		p.reasons(s)
	}
	p.checkType(s)
	p.lab.Steps = append(p.lab.Steps, *s)
}

// checkType checks that the answers which a step names have its declared type.
func (p *parser) checkType(s *Step) {
	q := s.Question
	answers := []string{q.Right.Literal}
	for _, r := range q.Reasons {
		answers = append(answers, r.Answer)
	}
	for _, answer := range answers {
		if _, ok := q.Type.canonical(answer); !ok && answer != "" && q.Type.Name != "" {
			p.fail(s.Line, "%q is not %s", answer, q.Type.request())
		}
	}
}

// reasons checks that each wrong choice has its own explanation. It is called for questions that have no common
// explanation for all wrong answers.
func (p *parser) reasons(s *Step) {
	q := s.Question
	without := slices.DeleteFunc(slices.Clone(q.Choices), func(c Choice) bool { return c.Else != "" || c.Text == q.Answer })
	for i, c := range without {
		if c.Right.Operator == "" || i > 0 || q.Answer != "" {
			p.fail(c.Line, `this choice needs a line "else: ..." that explains why it is wrong; one below an empty line applies to all choices`)
		}
	}
	if len(s.Question.Choices) == 0 {
		p.fail(s.Line, `an Answer step needs a line "else: ...", which is shown after a wrong answer`)
	}
}

// endLab checks the lab as a whole.
func (p *parser) endLab() {
	if p.lab.Title == "" {
		p.fail(1, `a lab begins with its title, such as "# Three numbers"`)
	}
	if !p.lab.Mission() && !slices.ContainsFunc(p.lab.Steps, func(s Step) bool { return s.Kind == Answer }) {
		p.fail(p.line, "a lab needs at least one Answer step")
	}
}
