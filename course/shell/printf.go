package shell

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// conversion matches a conversion in the format of printf, with its flags and its width.
var conversion = regexp.MustCompile(`%[-+ ]?\d{0,4}[%bcsdiouxX]`)

// withNumbersFormatted returns equivalent arguments for printf, in which all numbers are already formatted. The
// interpreter would silently print another number if an argument is invalid or needs 64 bits, as IDs often do.
func withNumbersFormatted(args []string) ([]string, error) {
	if len(args) == 0 {
		return args, nil
	}
	args = slices.Clone(args)
	var conversions []string // one for each argument, until the format is repeated
	args[0] = conversion.ReplaceAllStringFunc(args[0], func(c string) string {
		if !strings.HasSuffix(c, "%") {
			conversions = append(conversions, c)
		}
		if isNumeric(c) {
			return "%s"
		}
		return c
	})
	for i := 0; len(conversions) > 0 && (i == 0 || i < len(args)-1 || i%len(conversions) != 0); i++ {
		if i == len(args)-1 {
			args = append(args, "") // a missing number is 0
		}
		if c := conversions[i%len(conversions)]; isNumeric(c) {
			var err error
			if args[i+1], err = formatNumber(c, strings.TrimSpace(args[i+1])); err != nil {
				return nil, err
			}
		}
	}
	return args, nil
}

func isNumeric(conversion string) bool { return strings.ContainsAny(conversion, "diouxX") }

func formatNumber(conversion, text string) (string, error) {
	if text == "" {
		text = "0"
	}
	format := strings.NewReplacer("i", "d", "u", "d").Replace(conversion)
	signed, errSigned := strconv.ParseInt(text, 0, 64)
	unsigned, errUnsigned := strconv.ParseUint(text, 0, 64)
	switch wantsSign := strings.ContainsAny(conversion, "di"); {
	case errSigned == nil && wantsSign:
		return fmt.Sprintf(format, signed), nil
	case errSigned == nil:
		return fmt.Sprintf(format, uint64(signed)), nil //nolint:gosec // as in bash, a negative number wraps around
	case errUnsigned == nil && wantsSign:
		return "", fmt.Errorf("printf: %s is too large for %s; use %%u", text, conversion)
	case errUnsigned == nil:
		return fmt.Sprintf(format, unsigned), nil
	case errors.Is(errSigned, strconv.ErrRange):
		return "", fmt.Errorf("printf: %s needs more than 64 bits", text)
	}
	return "", fmt.Errorf("printf: %q is not a whole number; a hexadecimal one begins with 0x", text)
}
