package shell

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/itchyny/timefmt-go"
)

// isoFormats are the formats of date -I.
var isoFormats = map[string]string{
	"date": "%F", "hours": "%FT%H%:z", "minutes": "%FT%R%:z", "seconds": "%FT%T%:z",
}

// fraction matches %N, which timefmt lacks, and %%, which may precede an N.
var fraction = regexp.MustCompile(`%%|%[1-9]?N`)

// date prints the time in UTC, because a link must give the same output everywhere.
func date(_ context.Context, c *Call) error {
	for i, arg := range c.Args {
		if unit, ok := strings.CutPrefix(arg, "-I"); ok && unit != "" {
			c.Args[i] = "--iso-8601=" + unit
		}
	}
	flags := newFlags()
	flags.BoolP("utc", "u", true, "")
	given, unit := flags.StringP("date", "d", "now", ""), flags.StringP("iso-8601", "I", "", "")
	flags.Lookup("iso-8601").NoOptDefVal = "date"
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	at, err := parseDate(*given)
	if err != nil {
		return err
	}
	format, valid := "%a %b %e %T %Z %Y", len(c.Args) == 0
	if *unit != "" {
		format, valid = isoFormats[*unit], valid && isoFormats[*unit] != ""
	} else if len(c.Args) == 1 {
		format, valid = strings.CutPrefix(c.Args[0], "+")
	}
	if !valid {
		return errors.New("name at most one format, such as +%F-%T or -Iseconds")
	}
	format = fraction.ReplaceAllStringFunc(format, func(found string) string {
		digits := fmt.Sprintf("%09d", at.Nanosecond())
		switch found {
		case "%%":
			return found
		case "%N":
			return digits
		}
		return digits[:found[1]-'0']
	})
	_, err = fmt.Fprintln(c.Out, timefmt.Format(at.UTC(), format))
	return err
}

func parseDate(text string) (time.Time, error) {
	if text == "now" {
		return time.Now(), nil
	}
	if digits, ok := strings.CutPrefix(text, "@"); ok {
		if seconds, err := strconv.ParseInt(digits, 10, 40); err == nil {
			return time.Unix(seconds, 0), nil
		}
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time such as @1700000000 or 2026-01-31T12:00:00Z", text)
}
