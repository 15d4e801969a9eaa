package lab

import (
	"errors"
	"strings"
	"testing"
)

func question(lines string) string { return "# T\n## Answer\nx\n" + lines + "\nelse: x\nwhy: x\n" }

// TestTypes gives answers that are right, wrong, and not of the question's type. The last kind gets no verdict.
func TestTypes(t *testing.T) {
	for _, c := range []struct{ lines, right, wrong, invalid string }{
		{"answer: 2\ntype: duration in hours", "2|2h|2 hours|120 min|1h60m|2.0|2 H.", "2 seconds|3|2m|2h1s",
			"less than 2|two|2 or 3|2 MB|1h 1h|about 2h|h"},
		{"answer: 110s\ntype: duration", "110 s|1 min 50 s|1m50s", "110 min", "110|50 + 60"},
		{"answer: 2\ntype: size in MiB", "2|2 MiB|2048KiB", "2 MB|2 B", "2h|2 MiB or more"},
		{"answer: 1000\ntype: number", "1000|1,000| 1000.0 |`1000`|1000.", "-1000|100", "1e3|1000 s|10 00|NaN|1,00"},
		{"answer: \"m2\"\ntype: name", "m2|M2|\"m2\"", "m3|2", "not m2|m2 or m3"},
		{"answer: 5", "5", "6", "five|5 members|not 5|5 s"},
		{"answer: 11899211072982767986", "11899211072982767986", "11899211072982767987", "x"},
		{"answer: \"two words\"", "Two  words", "two|5", "."},
	} {
		for want, answers := range map[string]string{"right": c.right, "wrong": c.wrong, "invalid": c.invalid} {
			for answer := range strings.SplitSeq(answers, "|") {
				s, _ := begin(t, question(c.lines))
				right, err := s.Answer(t.Context(), answer)
				got := map[bool]string{true: "right", false: "wrong"}[right]
				if errors.Is(err, ErrChoice) && s.Score().Answers == 0 && s.State().Steps[0].Result == "" {
					got = "invalid"
				}
				if got != want {
					t.Errorf("%q: %q is %s, want %s: %v", c.lines, answer, got, want, err)
				}
			}
		}
	}
}

func TestReasonOfAnySpelling(t *testing.T) {
	s, _ := begin(t, question("answer: 2\ntype: duration in hours\nif 3: Too long."))
	if _, err := s.Answer(t.Context(), "180m"); err != nil || s.State().Steps[0].Result != "No. Too long." {
		t.Errorf("%q, %v", s.State().Steps[0].Result, err)
	}
}

func TestMistakesInTypes(t *testing.T) {
	for lines, want := range map[string]string{
		"answer: 2\ntype: colour":                 `unknown type "colour"`,
		"answer: 2\ntype: size in hours":          `"hours" is no unit of a size`,
		"answer: 2\ntype: duration":               `"2" is not a duration`,
		"answer: 2\ntype: number\nif many: Less.": `"many" is not a number`,
	} {
		if _, err := Parse("t.md", question(lines)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", lines, err, want)
		}
	}
}
