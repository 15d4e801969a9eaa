// Package lazyregexp has regular expressions that are compiled at their first use. A package-level regexp.MustCompile
// costs every start of a program up to 0.1 ms, and scripts start upkeepctl for each request.
package lazyregexp

import (
	"os"
	"regexp"
	"strings"
	"sync"
)

// Regexp has those methods of regexp.Regexp that are in use.
type Regexp struct{ compiled func() *regexp.Regexp }

// New is like regexp.MustCompile. A test compiles the pattern at once, so that a mistake cannot hide on a rare path.
func New(pattern string) Regexp {
	r := Regexp{sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })}
	if len(os.Args) > 0 && strings.HasSuffix(os.Args[0], ".test") { // testing.Testing would link that package
		r.compiled()
	}
	return r
}

// MatchString calls regexp.Regexp.MatchString.
func (r Regexp) MatchString(s string) bool { return r.compiled().MatchString(s) }

// FindString calls regexp.Regexp.FindString.
func (r Regexp) FindString(s string) string { return r.compiled().FindString(s) }

// FindAllString calls regexp.Regexp.FindAllString.
func (r Regexp) FindAllString(s string, n int) []string { return r.compiled().FindAllString(s, n) }

// FindSubmatch calls regexp.Regexp.FindSubmatch.
func (r Regexp) FindSubmatch(b []byte) [][]byte { return r.compiled().FindSubmatch(b) }

// FindStringSubmatch calls regexp.Regexp.FindStringSubmatch.
func (r Regexp) FindStringSubmatch(s string) []string { return r.compiled().FindStringSubmatch(s) }

// ReplaceAllString calls regexp.Regexp.ReplaceAllString.
func (r Regexp) ReplaceAllString(s, replacement string) string {
	return r.compiled().ReplaceAllString(s, replacement)
}

// ReplaceAllFunc calls regexp.Regexp.ReplaceAllFunc.
func (r Regexp) ReplaceAllFunc(b []byte, replace func([]byte) []byte) []byte {
	return r.compiled().ReplaceAllFunc(b, replace)
}
