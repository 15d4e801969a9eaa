package manual

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// page is a file of the manual.
type page struct {
	name  string // of the file without .md, or of the folder that it introduces
	path  string
	lines []string
}

func readPages(t *testing.T) []page {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(proc.Root(t), "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	named := map[string]string{
		"README":       filepath.Join(proc.Root(t), "README.md"),
		"CONTRIBUTING": filepath.Join(proc.Root(t), "CONTRIBUTING.md"),
		"exercises":    filepath.Join(proc.Root(t), "docs", "exercises", "README.md"),
	}
	for _, path := range paths {
		named[strings.TrimSuffix(filepath.Base(path), ".md")] = path
	}
	var pages []page
	for _, name := range slices.Sorted(maps.Keys(named)) {
		path := named[name]
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, page{name, path, strings.Split(string(text), "\n")})
	}
	return pages
}

// step is a command on a page.
type step struct {
	machines []string // "" is the reader's machine
	command  string
	witness  bool // command is an instruction for the witness of the machine
	// The output is in lines[from:to] of the page.
	from, to int
}

var (
	prompt       = regexp.MustCompile(`^((?:m\d,?)*)\$ (.*)$`)
	witnessStep  = regexp.MustCompile(`^<!-- witness: (\w+) ?(m\d)? -->$`)
	hiddenPrompt = regexp.MustCompile(`^ *<!-- ((?:m\d,?)*)\$ (.*) -->$`)
)

// steps returns the commands in the console blocks and the comments of the page.
func (p page) steps() []step {
	var steps []step
	inBlock := false
	for i := 0; i < len(p.lines); i++ {
		line := p.lines[i]
		if strings.HasPrefix(line, "```") {
			inBlock = line == "```console"
		} else if m := hiddenPrompt.FindStringSubmatch(line); m != nil {
			steps = append(steps, step{strings.Split(m[1], ","), m[2], false, i + 1, i + 1})
		} else if m := witnessStep.FindStringSubmatch(line); m != nil {
			steps = append(steps, step{[]string{m[2]}, m[1], true, i + 1, i + 1})
		} else if m := prompt.FindStringSubmatch(line); m != nil && inBlock {
			command := m[2]
			for isIncomplete(command) {
				i++
				command += "\n" + p.lines[i]
			}
			steps = append(steps, step{strings.Split(m[1], ","), command, false, i + 1, i + 1})
		} else if inBlock {
			steps[len(steps)-1].to = i + 1
		}
	}
	return steps
}

// sectionOf returns the text of the section that contains a step, as one line.
func (p page) sectionOf(s step) string {
	from, to := s.from-1, s.from
	for from > 0 && !strings.HasPrefix(p.lines[from], "## ") {
		from--
	}
	for to < len(p.lines) && !strings.HasPrefix(p.lines[to], "## ") {
		to++
	}
	return strings.Join(strings.Fields(strings.Join(p.lines[from:to], " ")), " ")
}

// isIncomplete reports whether a command continues on the next line.
func isIncomplete(command string) bool {
	first, _, _ := strings.Cut(command, "\n")
	switch {
	case strings.HasSuffix(first, "<<END"):
		return !strings.HasSuffix(command, "\nEND")
	case strings.HasSuffix(first, "; do"):
		return !strings.HasSuffix(command, " done")
	}
	return strings.HasSuffix(command, `\`)
}

// varyingEverywhere matches values that differ between runs: times, durations and IDs.
const varyingEverywhere = `\d{4}-\d\d-\d\d[T ][\d:.]+Z?|\b[\d.hm]*\d(ns|µs|ms|s)\b|\b[0-9a-f]{13,20}\b`

// size matches an amount of bytes with its unit.
const size = `[\d.]+ [kKMG]?i?B\b`

// varying lists further values that differ between runs, by page.
var varying = map[string]string{
	"backups": `\d{8}T\d{6}Z|-[0-9a-f]{10}\b|\bm\d\b|(?m:^[0-9a-f]+,)|` + size,
	"console": size + `|\d+(\.\d+)?`,
	"course":  `pml:\d+`,
	"http":    `"(raft_term|raftTerm|raftIndex|raftAppliedIndex|dbSize|dbSizeInUse|hash)": ?"?\d+"?|(?m:^[0-9a-f]+,)|` + size,
	"members": `leader|follower|\d+ %|` + size,
	"sizing":  `:\d{5}\b`,
}

// matches reports whether a command has printed the output that the page shows.
func (p page) matches(shown, printed string) bool {
	masks := varyingEverywhere
	if own := varying[p.name]; own != "" {
		masks += "|" + own
	}
	mask := regexp.MustCompile(masks)
	plain := func(text string) string { return strings.Join(strings.Fields(mask.ReplaceAllString(text, "?")), "") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(plain(shown)), "…", ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(plain(printed))
}
