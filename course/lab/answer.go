package lab

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// Answer answers the question of the current step, and reports whether the answer is right. For a prediction, it always
// returns true. If the question has choices, text is the letter of a choice, or the beginning of exactly one.
// Otherwise, it is one value of the question's type. For any other text, the error wraps ErrChoice, and there is no
// verdict.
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
			s.mu.predicted, s.mu.prediction = choice.Text, q
			s.mu.asked = index
			s.mu.steps[index].result = "You predict: " + choice.Text
			s.advance(index)
		})
		return true, nil
	}
	var reason string
	switch {
	case choice == nil:
		right, reason, err = s.typed(ctx, q, text)
	case q.Answer != "":
		right, text, reason = choice.Text == q.Answer, choice.Text, choice.Else
	default:
		right, err = s.holds(ctx, choice.Right)
		text, reason = choice.Text, choice.Else
	}
	if err != nil {
		return false, err
	}
	if !right {
		s.change(func() {
			p := &s.mu.steps[index]
			p.result = "No. " + cmp.Or(reason, q.Else)
			p.disturbed = s.mu.authorship.strayed()
			if note := s.ownCommandsLocked(); note != "" {
				p.result += "\n\n" + strings.TrimSpace(note)
			}
			s.mu.score.Answers++
			s.mu.asked = index
		})
		return false, nil
	}
	s.change(func() {
		s.mu.score.Answers++
		s.mu.asked = index
		s.mu.steps[index].disturbed = false
		result := "Right: " + text + "."
		// If the answer is one of the choices of the last prediction, the prediction was about the same question.
		if slices.ContainsFunc(s.mu.prediction.Choices, func(c Choice) bool { return same(c.Text, text) }) {
			result += " You predicted " + s.mu.predicted + "."
			s.mu.prediction = Question{}
		}
		s.mu.steps[index].result = result + "\n\n" + q.Why
		s.advance(index)
	})
	return true, nil
}

// unchecked is the first part of the verdict if the prediction could not be compared with the cluster.
const unchecked = "The prediction could not be checked: "

// verdict returns a text that says whether the last prediction was right, or "" if the lab does not judge it. The
// error is also part of the text.
func (s *Session) verdict(ctx context.Context) (string, error) {
	s.mu.Lock()
	predicted, q, strayed := s.mu.predicted, s.mu.prediction, s.mu.authorship.strayed()
	s.mu.Unlock()
	if q.Answer == "" && !q.hasConditions() {
		return "", nil
	}
	s.change(func() { s.mu.prediction = Question{} })
	text := "You predicted: " + predicted + ". "
	if strayed && q.Answer == "" {
		return text + "This cluster cannot show whether that is right.", nil
	}
	result := "The result is: "
	if strayed {
		result = "On an untouched cluster, the result is: "
	}
	right, err := s.right(ctx, q)
	switch {
	case err != nil:
		return unchecked + err.Error(), err
	case right == predicted:
		return text + "That is right.", nil
	}
	return text + result + right + ".", nil
}

// hasConditions reports whether the cluster can confirm one of the choices.
func (q Question) hasConditions() bool {
	return slices.ContainsFunc(q.Choices, func(c Choice) bool { return c.Right.Operator != "" })
}

// chosen returns the choice that a typed text stands for. It returns nil if the question has no choices.
func (q Question) chosen(text string) (*Choice, error) {
	if len(q.Choices) == 0 {
		if strings.TrimSpace(text) == "" {
			return nil, fmt.Errorf("%w: the answer is empty", ErrChoice)
		}
		return nil, nil
	}
	var texts []string
	for _, c := range q.Choices {
		texts = append(texts, c.Text)
	}
	switch fitting := fittingChoices(texts, text); {
	case len(fitting) == 1:
		return &q.Choices[fitting[0]], nil
	case len(fitting) > 1:
		return nil, fmt.Errorf("%w: %q fits several choices; type the letter of one", ErrChoice, text)
	}
	return nil, fmt.Errorf("%w: %q is not one of the choices a to %s", ErrChoice, text, Letter(len(q.Choices)-1))
}

// typed compares a typed answer with the right value. If the answer is wrong, it also returns the lab's
// explanation for this wrong answer, or "" if there is none.
func (s *Session) typed(ctx context.Context, q Question, text string) (right bool, reason string, err error) {
	value, err := s.measure(ctx, q.Right)
	if err != nil {
		return false, "", err
	}
	t := q.Type.given(value)
	if _, ok := t.canonical(text); !ok {
		return false, "", fmt.Errorf("%w: type %s", ErrChoice, cmp.Or(t.request(), "a text"))
	}
	if t.equal(text, value) {
		return true, "", nil
	}
	for _, r := range q.Reasons {
		if t.equal(text, r.Answer) {
			return false, r.Text, nil
		}
	}
	return false, "", nil
}

// right returns the right answer to a question. With [Session.Prove], the cluster has to confirm it.
func (s *Session) right(ctx context.Context, q Question) (right string, err error) {
	if right = q.Answer; len(q.Choices) == 0 {
		right, err = s.measure(ctx, q.Right)
	} else if right == "" {
		return s.confirmed(ctx, q)
	}
	if err != nil || !s.Prove {
		return right, err
	}
	shown := right
	if q.hasConditions() {
		shown, err = s.confirmed(ctx, q)
	} else if q.Proof != (Value{}) {
		shown, err = s.measure(ctx, q.Proof)
	}
	if err == nil && !same(shown, right) && !q.Type.equal(shown, right) {
		err = fmt.Errorf("the lab's answer is %q, but the cluster shows %q", right, shown)
	}
	return right, err
}

// confirmed returns the choice whose condition holds. It returns an error unless there is exactly one.
func (s *Session) confirmed(ctx context.Context, q Question) (string, error) {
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

// Solution returns the right answer to the current question. It returns ErrNoAnswer for other steps, including
// predictions.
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
