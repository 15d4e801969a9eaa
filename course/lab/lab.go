package lab

import "strings"

// Lab is a parsed lesson.
type Lab struct {
	Title string
	// About is the subject of the lab, in a few words.
	About string
	// Believed is a common misconception that the lab disproves. Views show it at the end, because it would influence the predictions.
	Believed string
	// Truth corrects Believed, and follows it.
	Truth string
	// Minutes is the approximate duration.
	Minutes int
	// Members is the number of members at the start. Spare is the number of further members that commands of the lab
	// can start. They have the next numbers.
	Members, Spare int
	// Flags are passed to every member. FlagsFor maps the number of a member to additional flags for this member.
	Flags    []string
	FlagsFor map[int][]string
	// Shell is set if the commands have the syntax of bash. Otherwise, they are plain: see Commands and Words.
	Shell bool
	// Virtual is set if a command needs virtual time.
	Virtual bool
	// Before contains the commands that run before the learner sees the cluster.
	Before []Action
	Steps  []Step
	Files  []File

	added int // number of members that the commands add
}

// Mission reports whether the learner has to repair the cluster.
func (l *Lab) Mission() bool { return len(l.Steps) > 0 && l.Steps[0].Kind == Rescue }

// conclusion returns the last words of the lab, or "".
func (l *Lab) conclusion() string {
	var paragraphs []string
	if l.Believed != "" {
		paragraphs = append(paragraphs, "This lab has disproved a common belief: "+l.Believed)
	}
	if l.Truth != "" {
		paragraphs = append(paragraphs, "**In fact,** "+l.Truth)
	}
	return strings.Join(paragraphs, "\n\n")
}

// File is a source file that implements the behavior shown in the lab.
type File struct {
	// Etcd is set if the file is in etcd's repository and not in this one.
	Etcd bool
	Path string
	// Func is the function to read, such as "put" or "Store.put"; "" means the whole file.
	Func string
	Does string
}

// Kind is the kind of a step. It determines what the learner does.
type Kind string

const (
	Read    Kind = "read"    // reads the text
	Predict Kind = "predict" // predicts a result; a wrong prediction does not affect the score
	Do      Kind = "do"      // runs commands that change something
	See     Kind = "see"     // runs commands that show something
	Answer  Kind = "answer"  // answers a question
	Rescue  Kind = "rescue"  // repairs the cluster, until all conditions in Well hold
)

// Step is one step of a lab.
type Step struct {
	Kind Kind
	Line int // line number of its heading in the file
	// Text has paragraphs separated by empty lines.
	Text string
	// View is the view of the console that shows the effect of the step.
	View string
	// OnlyUpkeep is set if the step must be omitted when the members run etcd.
	OnlyUpkeep bool
	// Actions are the commands and notes of a step, in order. In the terminal, the learner starts each command
	// separately, unless AtOnce is set. In a Rescue step, the actions are one way to repair the cluster.
	Actions []Action
	AtOnce  bool
	// Question is the question of a Predict or Answer step. A Rescue step uses only Question.Why, to explain the
	// problem after the learner has repaired the cluster.
	Question Question
	// Goals are the outcomes that a Rescue step asks for. Well has the conditions of all of them.
	Goals []Goal
	Well  []Condition
	// Hints lead to the solution of a Rescue step. The learner reveals them one at a time.
	Hints []string
}

// Goal is an outcome of a mission. It is reached while all conditions in Well hold. Otherwise, it is lost if one of
// the conditions in Lost holds.
type Goal struct {
	Line       int
	Text       string
	Well, Lost []Condition
}

// Action runs a command, or stores a value as a note.
type Action struct {
	Line    int
	Command string // "" for a note
	Fails   bool   // the command is expected to fail
	Note    string // name of the note
	Value   Value  // value of the note
}

// Question has either Choices or a Right value.
type Question struct {
	Choices []Choice
	Right   Value
	// Type is the type of Right, and of the answers that get a verdict.
	Type Type
	// Answer is the text of the right choice. The conditions of the choices then only prove it on an untouched cluster.
	// If Answer is "", they decide when the question is answered.
	Answer string
	// Proof, if it is set, must equal Right on an untouched cluster.
	Proof Value
	// Reasons explain why particular answers are wrong. Else is the explanation for all other wrong answers.
	Reasons []Reason
	Else    string
	// Why explains the right answer.
	Why string
}

// Reason explains why one particular answer is wrong.
type Reason struct{ Answer, Text string }

// Choice is one possible answer. The cluster confirms it if its condition holds.
type Choice struct {
	Line  int
	Text  string
	Right Condition
	// Else explains why the choice is wrong.
	Else string
}

// Value is a number or a text: a literal, a note, or a field in the output of a command.
type Value struct {
	Literal string
	Note    string
	// Field is the name of a field that Command prints when it is run with -w fields.
	Field, Command string
	Plus           int // if not 0, the value must be a number, and Plus is added to it
}

// Condition holds if Command succeeds, if Command fails, or if the comparison of A and B is true, depending on
// Operator.
type Condition struct {
	Operator Operator // if "", the condition never holds
	Command  string
	A, B     Value
	// Else tells the learner why a goal with this condition is not reached. It may be "".
	Else string
}

// Operator is the operator of a Condition.
type Operator string

const (
	Works   Operator = "works"
	Fails   Operator = "fails"
	Equal   Operator = "="
	Less    Operator = "<"
	Greater Operator = ">"
)
