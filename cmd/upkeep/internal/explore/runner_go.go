package explore

import (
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
	// subtests is the part of -run from its first slash on.
	subtests string
	dir      string
}

// switches are the flags of go test that take no value.
var switches = strings.Fields("a artifacts asan benchmem buildvcs c cover failfast fullpath json linkshared " +
	"modcacherw msan n race short trimpath v work x")

func newGoTest(program, args []string, dir string) *goTest {
	g := &goTest{before: slices.Clone(program), dir: dir}
	for len(args) > 0 {
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimLeft(args[0], "-"), "test."), "=")
		isFlag, words := strings.HasPrefix(args[0], "-"), 1
		if isFlag && (name == "args" || name == "") || !isFlag && g.after != nil {
			break
		}
		if isFlag && !hasValue && !slices.Contains(switches, name) && len(args) > 1 && !strings.HasPrefix(args[1], "-") {
			value, words = args[1], 2
		}
		if slash := strings.Index(value, "/"); name == "run" && slash >= 0 {
			g.subtests = value[slash:]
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

func (g *goTest) Prepare(id string) (words, environ []string, err error) {
	packages, own := g.packages, []string{"-json", "-count=1", "-failfast=false"}
	if id != "" {
		dot := strings.LastIndex(id, ".")
		path, name := id[:max(dot, 0)], id[dot+1:]
		if packages != nil && path != "" && path != "command-line-arguments" {
			packages = []string{path}
		}
		// With -o, go test does not link the program again for each run.
		own = append(own, "-vet=off", "-run=^"+name+"$"+g.subtests, "-o="+filepath.Join(g.dir, url.QueryEscape(path))+"/")
	}
	return slices.Concat(g.before, packages, g.after, own, g.rest), nil, nil
}

// goReport matches the first line that a method of testing.T prints.
var goReport = regexp.MustCompile(`^\s*\S+\.go:\d+:( |$)`)

func (*goTest) Read(o *Outcome) error {
	var output strings.Builder
	index, blamed := map[string]int{}, map[string]bool{}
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
		case e.Action == "cont": // a parallel test has waited until now
			c.Begin = e.Time
		case e.Action == "pass", e.Action == "skip":
			c.Failed = false
		case e.Action == "fail":
			blamed[e.Package] = true
		}
	}
	o.Output = output.String()
	return nil
}
