package lab

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// Answer answers the question of the current step, and reports whether the answer is right. For a prediction, it always
// returns true. If the question has choices, text is the text or the letter of a choice.
func (s *Session) Answer(ctx context.Context, text string) (right bool, err error) {
	index, _, err := s.begin(ctx)
	if err != nil {
		return false, err
	}
	defer s.end()
	step := &s.lab.Steps[index]
	q := step.Question
	if step.Kind != Predict && step.Kind != Answer {
		return false, ErrNoAnswer
	}
	choice, err := q.chosen(text)
	if err != nil {
		return false, err
	}
	if step.Kind == Predict {
		s.change(func() {
			s.mu.predicted, s.mu.choices = choice.Text, q.Choices
			s.mu.steps[index].result = "You predict: " + choice.Text
			s.advance(index)
		})
		return true, nil
	}
	var reason string
	if choice != nil {
		right, err = s.holds(ctx, choice.Right)
		text, reason = choice.Text, choice.Else
	} else {
		right, reason, err = s.typed(ctx, q, text)
	}
	if err != nil {
		return false, err
	}
	if !right {
		s.change(func() { s.mu.steps[index].result = "No. " + cmp.Or(reason, q.Else); s.mu.score.Answers++ })
		return false, nil
	}
	s.change(func() {
		s.mu.score.Answers++
		result := "Right: " + text + "."
		// If the answer is one of the choices of the last prediction, the prediction was about the same question.
		if slices.ContainsFunc(s.mu.choices, func(c Choice) bool { return same(c.Text, text) }) {
			result += " You predicted " + s.mu.predicted + "."
			s.mu.choices = nil
		}
		s.mu.steps[index].result = result + "\n\n" + q.Why
		s.advance(index)
	})
	return true, nil
}

// unchecked is the first part of the verdict if the prediction could not be compared with the cluster.
const unchecked = "The prediction could not be checked: "

// verdict compares the last prediction with the state of the cluster, and returns a text that says whether the
// prediction was right. It returns "" if the choices have no conditions.
func (s *Session) verdict(ctx context.Context) string {
	s.mu.Lock()
	predicted, choices, extra := s.mu.predicted, s.mu.choices, len(s.mu.authorship.extra)
	s.mu.Unlock()
	if !slices.ContainsFunc(choices, func(c Choice) bool { return c.Right.Operator != "" }) {
		return ""
	}
	right, err := s.right(ctx, Question{Choices: choices})
	s.change(func() { s.mu.choices = nil })
	switch {
	case extra > 0:
		return "You predicted: " + predicted + ". You have also made changes that the lab did not ask for, so this " +
			"cluster cannot show whether that is right. To find out, start the lab again."
	case err != nil:
		return unchecked + err.Error()
	case right == predicted:
		return "You predicted: " + predicted + ". That is right."
	}
	return "You predicted: " + predicted + ". The result is: " + right + "."
}

// chosen returns the choice with the given text or letter. It returns nil if the question has no choices.
func (q Question) chosen(text string) (*Choice, error) {
	if len(q.Choices) == 0 {
		if strings.TrimSpace(text) == "" {
			return nil, fmt.Errorf("%w: the answer is empty", ErrChoice)
		}
		return nil, nil
	}
	for i := range q.Choices {
		if same(text, q.Choices[i].Text) {
			return &q.Choices[i], nil
		}
	}
	for i := range q.Choices {
		if same(strings.Trim(text, "(). "), Letter(i)) {
			return &q.Choices[i], nil
		}
	}
	return nil, fmt.Errorf("%w: %q is not one of the choices a to %s", ErrChoice, text, Letter(len(q.Choices)-1))
}

// Letter returns the letter of the choice with this index: "a" for 0.
func Letter(index int) string { return string(rune('a' + index)) }

// typed compares a typed answer with the value from the cluster. If the answer is wrong, it also returns the lab's
// explanation for this wrong answer, or "" if there is none.
func (s *Session) typed(ctx context.Context, q Question, text string) (right bool, reason string, err error) {
	value, err := s.measure(ctx, q.Right)
	if err != nil || means(text, value) {
		return err == nil, "", err
	}
	for _, r := range q.Reasons {
		if means(text, r.Answer) {
			return false, r.Text, nil
		}
	}
	return false, "", nil
}

// right returns the right answer according to the cluster. It returns an error unless exactly one choice is right.
func (s *Session) right(ctx context.Context, q Question) (string, error) {
	if len(q.Choices) == 0 {
		return s.measure(ctx, q.Right)
	}
	var right []string
	for _, c := range q.Choices {
		holds, err := s.holds(ctx, c.Right)
		if err != nil {
			return "", err
		}
		if holds {
			right = append(right, c.Text)
		}
	}
	if len(right) != 1 {
		return "", fmt.Errorf("%d choices are right on this cluster, want exactly one: %s", len(right), strings.Join(right, "; "))
	}
	return right[0], nil
}

// Solution returns the right answer to the current question, according to the cluster. It returns ErrNoAnswer for other
// steps, including predictions.
func (s *Session) Solution(ctx context.Context) (string, error) {
	index, _, err := s.begin(ctx)
	if err != nil {
		return "", err
	}
	defer s.end()
	if s.lab.Steps[index].Kind != Answer {
		return "", ErrNoAnswer
	}
	return s.right(ctx, s.lab.Steps[index].Question)
}
