package lab

import (
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/etcdsource"
)

// State is everything that a view shows of a session.
type State struct {
	Number  int    `json:"number"`          // 0 for a lab that is not in the list
	Label   string `json:"label,omitempty"` // see Session.Label
	Title   string `json:"title"`
	About   string `json:"about,omitempty"`
	Minutes int    `json:"minutes,omitempty"`
	// Step is the index of the current step. At the end it equals the number of steps.
	Step     int         `json:"step"`
	Steps    []StepState `json:"steps"`
	Finished bool        `json:"finished"`
	// Mission is set if the learner has to repair the cluster. Virtual is set if the cluster runs in virtual time.
	Mission bool `json:"mission,omitempty"`
	Virtual bool `json:"virtual,omitempty"`
	// Goals are those of a mission.
	Goals []GoalState `json:"goals,omitempty"`
	// Skipped counts the questions and repairs that were left to the program. With any of them, a lab is not done.
	Skipped int `json:"skipped,omitempty"`
	// Hints are the revealed hints of a mission, and MoreHints is the number of the others.
	Hints     []string `json:"hints,omitempty"`
	MoreHints int      `json:"more_hints,omitempty"`
	// Strayed is set if the learner has run a command that the lab has not asked for, other than a read.
	Strayed bool `json:"strayed,omitempty"`
	// Warning explains what Strayed means, unless the text of a step already does.
	Warning string `json:"warning,omitempty"`
	// Repeat is the argument of Replay with which a new session repeats the last question.
	Repeat Repeat `json:"repeat"`
	// Conclusion has paragraphs that correct a misconception. It is included once the lab is finished.
	Conclusion string `json:"conclusion,omitempty"`
	// Files are the related source files. They are included once the lab is finished.
	Files []FileState `json:"files,omitempty"`
}

// StepState is what a view shows of a step.
type StepState struct {
	Kind Kind `json:"kind"`
	// Text has paragraphs, with **bold** and `code`.
	Text     string   `json:"text"`
	Commands []string `json:"commands,omitempty"`
	// Ran is the number of Commands that have run.
	Ran int `json:"ran,omitempty"`
	// AtOnce is set if a single call of Run runs all commands of the step.
	AtOnce  bool     `json:"at_once,omitempty"`
	Choices []string `json:"choices,omitempty"`
	// View is the view of the console that shows the effect of the step, or "".
	View string `json:"view,omitempty"`
	Done bool   `json:"done"`
	// Result is the output of the commands, or the response to the last answer.
	Result string `json:"result,omitempty"`
	// Verdict compares the last prediction with the effect of the commands.
	Verdict string `json:"verdict,omitempty"`
	// Disturbed is set if the learner's own commands may contradict Verdict or Result. A view then offers to repeat the
	// question on a clean cluster.
	Disturbed bool `json:"disturbed,omitempty"`
	// Wants describes the answer that the learner must type, or is "".
	Wants string `json:"wants,omitempty"`
}

// FileState is a source file.
type FileState struct {
	Etcd bool   `json:"etcd,omitempty"` // in etcd's repository
	Path string `json:"path"`
	Func string `json:"func,omitempty"`
	Does string `json:"does"`
	// Source is the text of the function, or "" if it is not available.
	Source string `json:"source,omitempty"`
	// URL is the address of the file in its repository.
	URL string `json:"url"`
}

// State returns the current state.
func (s *Session) State() State {
	s.mu.Lock()
	steps := append([]progress(nil), s.mu.steps...)
	state := State{
		Number: s.number, Title: s.lab.Title, About: s.lab.About, Minutes: s.lab.Minutes,
		Step: s.mu.current, Finished: s.mu.current == len(steps), Mission: s.lab.Mission(), Virtual: s.Virtual,
		Strayed: s.mu.authorship.strayed(), Goals: slices.Clone(s.mu.goals), Skipped: s.mu.score.Skipped,
		Label: s.Label, Repeat: Repeat{Step: s.mu.asked, Score: s.mu.score},
	}
	state.Warning = strings.TrimSpace(s.ownCommandsLocked())
	if state.Mission {
		hints := s.lab.Steps[0].Hints
		state.Hints, state.MoreHints = hints[:s.mu.hints], len(hints)-s.mu.hints
	}
	s.mu.Unlock()
	for i, p := range steps {
		step := &s.lab.Steps[i]
		shown := StepState{Kind: step.Kind, Text: step.Text, View: step.View, AtOnce: step.AtOnce, Done: p.done, Result: p.result, Verdict: p.verdict}
		shown.Disturbed = p.disturbed
		shown.Wants = step.Question.Type.given(step.Question.Right.Literal).request()
		for j, a := range step.Actions {
			// Omit notes. In a Rescue step, also omit the commands, because they are the solution. The result of the step shows them after
			// the learner has repaired the cluster.
			if a.Command == "" || step.Kind == Rescue {
				continue
			}
			command := a.Command
			if i <= state.Step { // variables in later steps may not have a value yet
				command = s.Expand(command)
			}
			shown.Commands = append(shown.Commands, command)
			if j < p.ran {
				shown.Ran++
			}
		}
		for _, c := range step.Question.Choices {
			shown.Choices = append(shown.Choices, c.Text)
		}
		state.Steps = append(state.Steps, shown)
	}
	if state.Finished {
		state.Conclusion = s.lab.conclusion()
		for _, f := range s.lab.Files {
			shown := FileState{Etcd: f.Etcd, Path: f.Path, Func: f.Func, Does: f.Does, URL: f.URL()}
			if s.Source != nil {
				shown.Source = s.Source(f)
			}
			state.Files = append(state.Files, shown)
		}
	}
	return state
}

// URL returns the address of the file in its repository.
func (f File) URL() string {
	if !f.Etcd {
		return "https://github.com/upkeep-kv/upkeep/blob/main/" + f.Path
	}
	file, _ := etcdsource.Find(f.Path)
	return file.URL()
}
