package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// order is the order of sort. Text is compared by its bytes, as with LC_ALL=C.
type order struct {
	first, last      int // the fields of the key, counted from 1; last is 0 if the key ends with the line
	separator        string
	numeric, reverse bool
}

var (
	keyOption     = regexp.MustCompile(`^([1-9]\d{0,3})([nr]*)(?:,([1-9]\d{0,3})([nr]*))?$`)
	blankField    = regexp.MustCompile(`[ \t]*[^ \t]+|[ \t]+$`) // the blanks before a field belong to it
	leadingNumber = regexp.MustCompile(`^[ \t]*(-?(?:\d+(?:\.\d+)?|\.\d+))`)
)

func sortLines(ctx context.Context, c *Call) error {
	flags := newFlags()
	numeric, reverse := flags.BoolP("numeric-sort", "n", false, ""), flags.BoolP("reverse", "r", false, "")
	keys, separator := flags.StringArrayP("key", "k", nil, ""), flags.StringP("field-separator", "t", "", "")
	unique := flags.BoolP("unique", "u", false, "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	o := order{first: 1, separator: *separator, numeric: *numeric, reverse: *reverse}
	if len(*separator) > 1 || len(*keys) > 1 || len(*keys) == 1 && !o.setKey((*keys)[0]) {
		return errors.New("name at most one character and one key, as in: sort -t, -k2,2n")
	}
	var lines []keyedLine
	err := c.eachInput(ctx, c.Args, func(_ string, in io.Reader) error {
		return eachLine(in, func(line string) error { lines = append(lines, o.keyed(line)); return nil })
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(lines, func(a, b keyedLine) int {
		if *unique { // the first line with each key remains
			return o.compare(a, b)
		}
		return cmp.Or(o.compare(a, b), reversedIf(*reverse, strings.Compare(a.line, b.line)))
	})
	var sorted strings.Builder
	for i, l := range lines {
		if !*unique || i == 0 || o.compare(lines[i-1], l) != 0 {
			sorted.WriteString(l.line + "\n")
		}
	}
	_, err = io.WriteString(c.Out, sorted.String())
	return err
}

// setKey parses the value of -k, and reports whether it is valid. Its letters replace the options -n and -r.
func (o *order) setKey(option string) bool {
	m := keyOption.FindStringSubmatch(option)
	if m == nil {
		return false
	}
	o.first, _ = strconv.Atoi(m[1]) // has only digits
	o.last, _ = strconv.Atoi(m[3])  // 0 if it is missing
	if letters := m[2] + m[4]; letters != "" {
		o.numeric, o.reverse = strings.Contains(letters, "n"), strings.Contains(letters, "r")
	}
	return true
}

type keyedLine struct {
	line, key string
	number    *big.Float // only in a numeric order; a float64 could not tell IDs apart
}

func (o order) keyed(line string) keyedLine {
	fields := blankField.FindAllString(line, -1)
	if o.separator != "" {
		fields = strings.Split(line, o.separator)
	}
	fields = fields[:min(len(fields), cmp.Or(o.last, len(fields)))]
	l := keyedLine{line: line, key: strings.Join(fields[min(len(fields), o.first-1):], o.separator)}
	if o.numeric {
		l.number = new(big.Float).SetPrec(128)
		if m := leadingNumber.FindStringSubmatch(l.key); m != nil {
			l.number.SetString(m[1])
		}
	}
	return l
}

func (o order) compare(a, b keyedLine) int {
	if o.numeric {
		return reversedIf(o.reverse, a.number.Cmp(b.number))
	}
	return reversedIf(o.reverse, strings.Compare(a.key, b.key))
}

func reversedIf(reverse bool, comparison int) int {
	if reverse {
		return -comparison
	}
	return comparison
}

func uniq(ctx context.Context, c *Call) error {
	flags := newFlags()
	counts := flags.BoolP("count", "c", false, "")
	onlyRepeated, onlySingle := flags.BoolP("repeated", "d", false, ""), flags.BoolP("unique", "u", false, "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	if len(c.Args) > 1 {
		return errors.New("name only one file")
	}
	current, count := "", 0
	flush := func() (err error) {
		switch {
		case count == 0, count == 1 && *onlyRepeated, count > 1 && *onlySingle:
		case *counts:
			_, err = fmt.Fprintf(c.Out, "%7d %s\n", count, current)
		default:
			_, err = fmt.Fprintln(c.Out, current)
		}
		return err
	}
	err := c.eachInput(ctx, c.Args, func(_ string, in io.Reader) error {
		return eachLine(in, func(line string) (err error) {
			if line != current {
				err = flush()
				current, count = line, 0
			}
			count++
			return err
		})
	})
	if err != nil {
		return err
	}
	return flush()
}
