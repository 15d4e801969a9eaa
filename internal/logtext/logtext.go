// Package logtext formats the lines of a member's log for people.
package logtext

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/printable"
)

// These are styles of text in a terminal.
const (
	Dim    = "2"
	Bold   = "1"
	Red    = "31"
	Yellow = "33"
)

// Paint returns text in a style, or unchanged if colours is false.
func Paint(colours bool, style, text string) string {
	if !colours || text == "" {
		return text
	}
	return "\x1b[" + style + "m" + text + "\x1b[0m"
}

// Writer writes each line in the form that Short returns. Every call of Write must contain whole lines.
type Writer struct {
	To      io.Writer
	Colours bool
}

func (w Writer) Write(lines []byte) (int, error) {
	for line := range strings.Lines(string(lines)) {
		if _, err := fmt.Fprintln(w.To, Short(w.Colours, strings.TrimSuffix(line, "\n"))); err != nil {
			return 0, err
		}
	}
	return len(lines), nil
}

// Short returns a line of a member's log in a short form for a terminal. If colours is true, the result contains colours. Lines of the log
// are in JSON:
//
//	{"level":"warn","ts":"2026-01-02T10:04:05.123456Z","caller":"x/y.go:1","msg":"slow fdatasync","took":"1.2s"}
//	10:04:05.123 WARN slow fdatasync  took=1.2s
//
// Other lines are returned unchanged.
func Short(colours bool, line string) string {
	paint := func(style, text string) string { return Paint(colours, style, text) }
	fields, ok := orderedFields(line)
	if !ok {
		return line
	}
	var clock, level, message, logger string
	var rest strings.Builder
	for _, f := range fields {
		switch f.name {
		case "ts":
			clock = shortTime(f.value)
		case "level":
			level = f.value
		case "msg":
			message = f.value
		case "logger":
			logger = f.value + ": "
		case "caller", "stacktrace":
		case "error":
			rest.WriteString(" error=" + oneValue(f.value)) // not shortened, because errors end with what to do next
		default:
			rest.WriteString(" " + f.name + "=" + oneValue(cut(f.value, mostOfValue)))
		}
	}
	details := rest.String()
	switch level {
	case "info":
		level, details = "", cut(details, mostDetails)
	case "debug":
		level = "DEBUG "
	case "warn":
		level = paint(Yellow, "WARN ")
	default:
		level = paint(Red, strings.ToUpper(level)+" ")
	}
	return paint(Dim, clock) + " " + level + logger + message + paint(Dim, details)
}

// Level returns the level of a line of a member's log, or "" for other lines.
func Level(line string) string {
	fields, _ := orderedFields(line)
	for _, f := range fields {
		if f.name == "level" {
			return f.value
		}
	}
	return ""
}

// Values are shortened to mostOfValue bytes, except for errors. In a line of level info, all values together are shortened to mostDetails
// bytes.
const (
	mostOfValue = 200
	mostDetails = 240
)

func cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}

type field struct{ name, value string }

// orderedFields parses a JSON object and returns its fields in their original order. It returns false if there is no message.
func orderedFields(line string) ([]field, bool) {
	decoder := json.NewDecoder(strings.NewReader(line))
	decoder.UseNumber()
	if open, err := decoder.Token(); err != nil || open != json.Delim('{') {
		return nil, false
	}
	var fields []field
	hasMessage := false
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil {
			return nil, false
		}
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, false
		}
		f := field{name: fmt.Sprint(name), value: string(value)}
		var text string
		if json.Unmarshal(value, &text) == nil {
			f.value = text
		}
		hasMessage = hasMessage || f.name == "msg"
		fields = append(fields, f)
	}
	return fields, hasMessage
}

func shortTime(ts string) string {
	t, err := time.Parse("2006-01-02T15:04:05.000000Z0700", ts)
	if err != nil {
		return ts
	}
	return t.Local().Format("15:04:05.000")
}

// oneValue formats a value as a single word on one line. Values that contain spaces are quoted.
func oneValue(value string) string {
	value = strings.ReplaceAll(value, "\n", "⏎")
	if printable.Line(value) != value {
		return fmt.Sprintf("%q", value) // clients choose some values, and must not control the terminal
	}
	if strings.HasPrefix(value, "[") || strings.HasPrefix(value, "{") {
		var compact bytes.Buffer
		if json.Compact(&compact, []byte(value)) == nil {
			value = compact.String()
		}
		return value
	}
	if value == "" || strings.ContainsAny(value, " \"") {
		return fmt.Sprintf("%q", value)
	}
	return value
}
