package explore

import (
	"cmp"
	"encoding/json"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// goTest is the runner for "go test". The ID of a case is its package, a dot, and its function. Subtests stay together,
// because they often build on each other.
type goTest struct {
	// The command line consists of these parts. rest begins with -args.
	before, packages, after, rest []string
	// run and skip are the values of these flags.
	run, skip string
	dir       string
}

// These are the flags of go test without and with a value. Any other flag belongs to the tests.
var (
	switches = strings.Fields("a artifacts asan benchmem buildvcs c cover failfast fullpath json linkshared " +
		"modcacherw msan n race short trimpath v work x")
	valued = strings.Fields("C asmflags bench benchtime blockprofile blockprofilerate buildmode compiler count " +
		"covermode coverpkg coverprofile cpu cpuprofile exec fuzz fuzzminimizetime fuzztime gccgoflags gcflags " +
		"installsuffix ldflags list memprofile memprofilerate mod modfile mutexprofile mutexprofilefraction o " +
		"outputdir overlay p parallel pgo pkgdir run shuffle skip tags timeout toolexec trace vet")
)

func newGoTest(program, args []string, dir string) *goTest {
	g := &goTest{before: slices.Clone(program), dir: dir}
	for len(args) > 0 {
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimLeft(args[0], "-"), "test."), "=")
		isFlag, words := strings.HasPrefix(args[0], "-"), 1
		if isFlag && (name == "args" || name == "") || !isFlag && g.after != nil {
			break
		}
		if isFlag && !hasValue && !slices.Contains(switches, name) && len(args) > 1 &&
			(slices.Contains(valued, name) || !strings.HasPrefix(args[1], "-")) {
			value, words = args[1], 2
		}
		if isFlag && name == "run" {
			g.run = value
		} else if isFlag && name == "skip" {
			g.skip = value
		}
		switch {
		case !isFlag:
			g.packages = append(g.packages, args[0])
		case g.packages == nil:
			g.before = append(g.before, args[:words]...)
		default:
			g.after = append(g.after, args[:words]...)
		}
		args = args[words:]
	}
	g.rest = args
	return g
}

// splitID returns the package and the function in the ID of a case.
func splitID(id string) (path, function string) {
	dot := strings.LastIndex(id, ".")
	return id[:max(dot, 0)], id[dot+1:]
}

func (g *goTest) Prepare(a Attempt) (words, environ []string, err error) {
	packages, own := g.packages, []string{"-json", "-count=1", "-failfast=false"}
	if a.Test != "" {
		path, function := splitID(a.Test)
		if packages != nil && path != "" && path != "command-line-arguments" {
			packages = []string{path}
		}
		// With -o, go test does not link the program again for each run.
		own = append(own, "-vet=off", "-run="+g.only(function), "-o="+filepath.Join(g.dir, url.QueryEscape(path))+"/")
	}
	if a.Skip != nil {
		pattern := g.skip
		for _, id := range a.Skip {
			_, function := splitID(id)
			pattern += "|^" + strings.ReplaceAll(regexp.QuoteMeta(function), "/", `\/`) + "$"
		}
		own = append(own, "-skip="+strings.TrimPrefix(pattern, "|"))
	}
	return slices.Concat(g.before, packages, g.after, own, g.rest), nil, nil
}

// only returns the value of -run for one function, with the subtests that the user has chosen for it.
func (g *goTest) only(function string) string {
	var chosen []string
	for _, alternative := range splitPattern(g.run, '|') {
		levels := splitPattern(alternative, '/')
		if matches, _ := regexp.MatchString(levels[0], function); matches { // go test has reported an invalid pattern
			levels[0] = "^" + function + "$"
			chosen = append(chosen, strings.Join(levels, "/"))
		}
	}
	return cmp.Or(strings.Join(chosen, "|"), "^"+function+"$")
}

// splitPattern splits a value of -run at each separator that is not escaped, and not in brackets or parentheses.
func splitPattern(pattern string, separator byte) (parts []string) {
	var begin, depth int
	var inClass bool
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '[' || inClass:
			inClass = c != ']'
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == separator && depth == 0:
			parts = append(parts, pattern[begin:i])
			begin = i + 1
		}
	}
	return append(parts, pattern[begin:])
}

// goReport matches the first line that a method of testing.T prints.
var goReport = regexp.MustCompile(`^\s*\S+\.go:\d+:( |$)`)

func (*goTest) Read(o *Outcome) error {
	var output strings.Builder
	index, blamed := map[string]int{}, map[string]bool{}
	// running has the packages that have begun their tests, and have not printed their result. paused has the parallel
	// tests that wait for their turn.
	running, paused := map[string]bool{}, map[string]bool{}
	for line := range strings.Lines(o.Output) {
		var e struct {
			Time                          time.Time
			Action, Package, Test, Output string
		}
		if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
			output.WriteString(line)
			continue
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			output.WriteString(e.Output)
		}
		name, _, isSubtest := strings.Cut(e.Test, "/")
		if name == "" {
			if e.Output == "PASS\n" || e.Output == "FAIL\n" {
				delete(running, e.Package)
			}
			if e.Action == "fail" && !blamed[e.Package] { // for example, it does not compile
				o.Cases = append(o.Cases, Case{ID: e.Package, Failed: true, Begin: e.Time, End: e.Time})
			}
			continue
		}
		id := e.Package + "." + name
		if _, known := index[id]; !known {
			index[id], o.Cases = len(o.Cases), append(o.Cases, Case{ID: id, Begin: e.Time, Failed: true})
		}
		c := &o.Cases[index[id]]
		switch c.End = e.Time; {
		case goReport.MatchString(e.Output):
			c.Reports = append(c.Reports, Report{e.Time, e.Output})
		case isSubtest:
		case e.Action == "run":
			running[e.Package] = true
		case e.Action == "pause":
			paused[id] = true
		case e.Action == "cont":
			delete(paused, id)
			c.Begin = e.Time
		case e.Action == "pass", e.Action == "skip":
			c.Failed = false
		case e.Action == "fail":
			blamed[e.Package] = true
		}
	}
	o.Output = output.String()
	o.Cases = slices.DeleteFunc(o.Cases, func(c Case) bool { return paused[c.ID] })
	o.Crashed = len(running) > 0
	return nil
}
