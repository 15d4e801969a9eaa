package lab

import (
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// Type is the type of a typed answer. An answer is one value of this type, and nothing else.
type Type struct {
	// Name is "number", "duration", "size" or "name". If it is "", the type is a number or a text; see given.
	Name string
	// Unit is the unit of a duration or a size that is given as a plain number, such as "hours". It may be "".
	Unit string
}

// The names of types.
const (
	numberType   = "number"
	durationType = "duration"
	sizeType     = "size"
	nameType     = "name"
)

// unit is a multiple of a millisecond or of a byte.
type unit struct {
	spellings string // in lower case, separated by spaces
	factor    int64
}

var unitsOfType = map[string][]unit{
	durationType: {
		{"ms millisecond milliseconds", 1}, {"s sec second seconds", 1e3}, {"m min minute minutes", 60e3},
		{"h hour hours", 3600e3}, {"d day days", 24 * 3600e3},
	},
	sizeType: {
		{"b byte bytes", 1}, {"kb", 1e3}, {"mb", 1e6}, {"gb", 1e9},
		{"kib", 1 << 10}, {"mib", 1 << 20}, {"gib", 1 << 30},
	},
}

// factor returns the factor of a unit, or 0 if the type has no such unit.
func (t Type) factor(spelling string) int64 {
	for _, u := range unitsOfType[t.Name] {
		if slices.Contains(strings.Fields(u.spellings), strings.ToLower(spelling)) {
			return u.factor
		}
	}
	return 0
}

// parseType parses a declaration such as "duration in hours".
func parseType(text string) (Type, error) {
	var t Type
	t.Name, t.Unit, _ = strings.Cut(text, " in ")
	switch {
	case !slices.Contains([]string{numberType, durationType, sizeType, nameType}, t.Name):
		return Type{}, fmt.Errorf("unknown type %q; the types are number, duration, size and name", t.Name)
	case t.Unit != "" && t.factor(t.Unit) == 0:
		return Type{}, fmt.Errorf(`%q is no unit of a %s; write, for example, "duration in hours" or "size in MiB"`,
			t.Unit, t.Name)
	}
	return t, nil
}

// given returns the type of a question with this right answer.
func (t Type) given(right string) Type {
	if t.Name == "" && plainNumber.MatchString(right) {
		return Type{Name: numberType}
	}
	return t
}

// request describes the values of the type to a learner. It is "" for a text.
func (t Type) request() string {
	text := map[string]string{
		numberType: "a number, in digits", nameType: "a name, without spaces",
		durationType: "a duration, such as 45m or 1h30m", sizeType: "a size, such as 750KiB",
	}[t.Name]
	if t.Unit != "" {
		text += ", or a number of " + t.Unit
	}
	return text
}

var (
	plainNumber = regexp.MustCompile(`^-?(\d+|\d{1,3}(,\d{3})+)(\.\d+)?$`)
	amount      = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?([A-Za-z]+) ?`)
)

// canonical returns the same text for all spellings of a value. ok is false unless typed is one value of the type.
func (t Type) canonical(typed string) (_ string, ok bool) {
	typed = strings.Join(strings.Fields(strings.Trim(strings.TrimRight(typed, ". "), "\"'`“” ")), " ")
	number := func(text string, factor int64) *big.Rat {
		n, _ := new(big.Rat).SetString(strings.ReplaceAll(text, ",", "")) // a pattern has checked the syntax
		return n.Mul(n, big.NewRat(factor, 1))
	}
	switch {
	case t.Name == "" || t.Name == nameType:
		return strings.ToLower(typed), typed != "" && (t.Name == "" || !strings.Contains(typed, " "))
	case plainNumber.MatchString(typed) && t.Name == numberType:
		return number(typed, 1).String(), true
	case plainNumber.MatchString(typed):
		return number(typed, t.factor(t.Unit)).String(), t.Unit != ""
	}
	// The units must become smaller, as in 1h30m.
	sum, last := new(big.Rat), int64(0)
	for typed != "" {
		m := amount.FindStringSubmatch(typed)
		if m == nil {
			return "", false
		}
		factor := t.factor(m[2])
		if factor == 0 || last != 0 && factor >= last {
			return "", false
		}
		sum.Add(sum, number(m[1], factor))
		last = factor
		typed = typed[len(m[0]):]
	}
	return sum.String(), last != 0
}

// equal reports whether two texts are the same value of the type.
func (t Type) equal(a, b string) bool {
	x, okX := t.canonical(a)
	y, okY := t.canonical(b)
	return okX && okY && x == y
}

// hasUnit reports whether a text is a duration or a size.
func hasUnit(text string) bool {
	return Type{Name: durationType}.equal(text, text) || Type{Name: sizeType}.equal(text, text)
}
