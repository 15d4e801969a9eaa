package lab

import (
	"slices"
	"strings"
)

// Letter returns the letter of the choice with this index: "a" for 0.
func Letter(index int) string { return string(rune('a' + index)) }

// Fits reports whether a typed text stands for exactly one of the choices of the step.
func (s StepState) Fits(typed string) bool { return len(fittingChoices(s.Choices, typed)) == 1 }

// fittingChoices returns the indexes of the choices that a typed text may stand for. The first rule that fits any
// choice decides.
func fittingChoices(choices []string, typed string) (fitting []int) {
	words := answerWords(typed)
	for _, fits := range []func(index int, choice []string) bool{
		func(i int, _ []string) bool { return same(typed, choices[i]) },
		func(i int, _ []string) bool { return same(strings.Trim(typed, "(). "), Letter(i)) },
		func(_ int, choice []string) bool { return sameMeaning(words, choice) },
		func(_ int, choice []string) bool {
			for len(choice) > 0 && !sameMeaning(words, choice) {
				choice = choice[:len(choice)-1]
			}
			return len(choice) > 0
		},
	} {
		for i, choice := range choices {
			if fits(i, answerWords(choice)) {
				fitting = append(fitting, i)
			}
		}
		if len(fitting) > 0 {
			break
		}
	}
	return fitting
}

// answerWords returns the words of a text in lower case, without the punctuation around them, and without an article at
// the beginning.
func answerWords(text string) (words []string) {
	const around = "`\"'“”*()/"
	for word := range strings.FieldsSeq(strings.ToLower(text)) {
		if word = strings.TrimRight(strings.TrimLeft(word, around), around+".,;:!?"); word != "" {
			words = append(words, word)
		}
	}
	if len(words) > 0 && slices.Contains([]string{"a", "an", "the"}, words[0]) {
		return words[1:]
	}
	return words
}

// sameMeaning reports whether two lists have the same words, or spell the same number, duration or size.
func sameMeaning(a, b []string) bool {
	x, y := strings.Join(a, " "), strings.Join(b, " ")
	sameValue := func(name string) bool { return Type{Name: name}.equal(x, y) }
	return x != "" && x == y || slices.ContainsFunc([]string{numberType, durationType, sizeType}, sameValue)
}
