package lab

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
)

// measure returns the current value of v on the cluster.
func (s *Session) measure(ctx context.Context, v Value) (string, error) {
	if v.Plus != 0 {
		plus := v.Plus
		v.Plus = 0
		text, err := s.measure(ctx, v)
		if err != nil {
			return "", err
		}
		number, err := strconv.Atoi(text)
		return strconv.Itoa(number + plus), err
	}
	switch {
	case v.Command != "":
		command := s.Expand(v.Command) + " -w fields"
		printed, err := s.cluster.Run(ctx, command)
		if err != nil {
			return "", fmt.Errorf("%s: %w\n%s", command, err, printed)
		}
		return fieldOf(printed, v.Field, command)
	case v.Note != "":
		noted, ok := s.noted(v.Note)
		if !ok {
			return "", fmt.Errorf("the note %s has no value, because its step was skipped", v.Note)
		}
		return noted, nil
	}
	return v.Literal, nil
}

// fieldOf returns the first value of a field in the output of a command, such as
//
//	"Revision" : 5
//	"Key" : "k"
func fieldOf(printed, field, command string) (string, error) {
	var others []string
	for line := range strings.Lines(printed) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), " : ")
		if !ok {
			continue
		}
		name = strings.Trim(name, `"`)
		if strings.EqualFold(name, field) {
			if text, err := strconv.Unquote(value); err == nil {
				return text, nil
			}
			return value, nil
		}
		others = append(others, name)
	}
	return "", fmt.Errorf("the output of %s has no field %q, only %s", command, field, strings.Join(others, ", "))
}

// holds reports whether a condition is currently true on the cluster.
func (s *Session) holds(ctx context.Context, c Condition) (bool, error) {
	holds, _, err := s.examine(ctx, c)
	return holds, err
}

// examine is like holds. It also returns a sentence about what it has seen, for a condition that does not hold.
func (s *Session) examine(ctx context.Context, c Condition) (holds bool, seen string, err error) {
	switch c.Operator {
	case "":
		return false, "", nil
	case Works, Fails:
		printed, err := s.runOwn(ctx, s.Expand(c.Command))
		if ctx.Err() != nil {
			return false, "", ctx.Err()
		}
		seen = fmt.Sprintf("The check `%s` does not pass.", c.Command)
		if last := lastLine(printed); err != nil && strings.Contains(last, " ") { // "false" would explain nothing
			seen = "Not yet: " + strings.TrimSuffix(strings.TrimPrefix(last, "Error: "), ".") + "."
		}
		return (err == nil) == (c.Operator == Works), seen, nil
	}
	a, err := s.measure(ctx, c.A)
	if err != nil {
		return false, "", err
	}
	b, err := s.measure(ctx, c.B)
	if err != nil {
		return false, "", err
	}
	seen = fmt.Sprintf("The %s of `%s` is %.40q.", cmp.Or(c.A.Field, "value"), cmp.Or(c.A.Command, c.A.Note, a), a)
	if c.Operator == Equal {
		return same(a, b), seen, nil
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	if errX != nil || errY != nil {
		return false, "", fmt.Errorf("cannot compare %q %s %q: both must be numbers", a, c.Operator, b)
	}
	return c.Operator == Less && x < y || c.Operator == Greater && x > y, seen, nil
}

// lastLine returns the last line of an output, apart from notes of the shell.
func lastLine(printed string) (last string) {
	for line := range strings.Lines(printed) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "Note: ") {
			last = line
		}
	}
	return last
}

// same reports whether two answers are equal. Numbers are compared by value. In other text, case and spacing are
// ignored.
func same(a, b string) bool {
	x, errX := strconv.ParseFloat(strings.TrimSpace(a), 64)
	y, errY := strconv.ParseFloat(strings.TrimSpace(b), 64)
	if errX == nil && errY == nil {
		return x == y
	}
	return strings.EqualFold(strings.Join(strings.Fields(a), " "), strings.Join(strings.Fields(b), " "))
}
