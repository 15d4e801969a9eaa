package faults

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
)

// Moment names a request by its content, so that other requests do not shift it:
//
//	delete:svc/1    the first deletion of svc/1
//	put:lock/*#2    the second put of a key that begins with lock/
//	grant           the first grant of a lease
type Moment struct {
	Op string
	// Key is a result of EscapeKey, in which one * may stand for any text. If it is empty, all keys match.
	Key string
	Nth int
}

var readable = strings.NewReplacer("%2F", "/", "%3A", ":")

// EscapeKey returns a key as it is written in a schedule, with the escapes of a URL's query.
func EscapeKey(key []byte) string { return readable.Replace(url.QueryEscape(string(key))) }

var momentSyntax = regexp.MustCompile(`^([a-z]+)(?::([^#*]*\*?[^#*]*))?(?:#([1-9]\d{0,8}))?$`)

func parseMoment(text string) (m Moment, ok bool) {
	found := momentSyntax.FindStringSubmatch(text)
	if found == nil || diagnosis.Nouns[found[1]] == "" {
		return m, false
	}
	parts := strings.Split(found[2], "*")
	for i, part := range parts {
		key, err := url.QueryUnescape(part)
		if err != nil {
			return m, false
		}
		parts[i] = EscapeKey([]byte(key))
	}
	nth, _ := strconv.Atoi(found[3]) // 0 if it is missing
	return Moment{Op: found[1], Key: strings.Join(parts, "*"), Nth: max(nth, 1)}, true
}

// Matches reports whether a request counts for the moment. Its key is a result of EscapeKey.
func (m Moment) Matches(op, key string) bool {
	prefix, suffix, wild := strings.Cut(m.Key, "*")
	rest, begins := strings.CutPrefix(key, prefix)
	return op == m.Op && (m.Key == "" || key == m.Key || wild && begins && strings.HasSuffix(rest, suffix))
}

func (m Moment) String() string {
	text := m.Op
	if m.Key != "" {
		text += ":" + m.Key
	}
	if m.Nth > 1 {
		text += fmt.Sprint("#", m.Nth)
	}
	return text
}

// Text returns a phrase such as "the first deletion of svc/1".
func (m Moment) Text() string {
	text := "the first " + diagnosis.Nouns[m.Op]
	if m.Nth > 1 {
		text = "the " + humanize.Ordinal(m.Nth) + " " + diagnosis.Nouns[m.Op]
	}
	if m.Key != "" {
		text += " of " + m.Key
	}
	return text
}
