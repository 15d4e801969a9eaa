package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

const module = "github.com/upkeep-kv/upkeep/"

// event is a line of go test -json; see `go doc test2json`.
type event struct {
	Action  string
	Package string
	Test    string // is empty for an event of the whole package
	Output  string
	Elapsed float64 // in seconds, if a test or a package has ended
}

// report follows the events of go test.
type report struct {
	out      io.Writer
	elapsed  func() time.Duration
	packages int
	verbose  bool
	leftOut  string
	skipFile string
	timeFile string
	// set names the set of tests whose rules for skipping apply. If it is empty, any test may be skipped.
	set string

	// running contains the output of the tests that have not ended, by package and test.
	running map[string]map[string][]string
	// other contains the output of make, of the go command and of the compiler.
	other         []string
	endedPackages int
	passed        int             // does not count subtests
	failed        int             // does not count subtests
	ran           map[string]bool // the tests and subtests that have passed or failed, by name
	failures      []failure
	skips         []skip
	packageTimes  []timing
	testTimes     []timing // does not contain subtests
}

func newReport(out io.Writer) *report {
	return &report{out: out, running: map[string]map[string][]string{}, ran: map[string]bool{}}
}

// add takes a line that the command has printed.
func (r *report) add(line string) {
	var e event
	if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
		e = event{Action: "build-output", Output: line}
	}
	e.Package = strings.TrimPrefix(e.Package, module)
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
		r.other = append(r.other, e.Output)
	case "output":
		r.addOutput(e)
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
	}
}

// framing matches the lines that only repeat an event.
var framing = regexp.MustCompile(`^(=== [A-Z]+ |\s*--- (PASS|FAIL|SKIP): |(PASS|FAIL)\n|(ok  |FAIL|\?   )\t)`)

func (r *report) addOutput(e event) {
	if r.verbose {
		fmt.Fprint(r.out, e.Output)
	}
	if framing.MatchString(e.Output) {
		return
	}
	if r.running[e.Package] == nil {
		r.running[e.Package] = map[string][]string{}
	}
	r.running[e.Package][e.Test] = append(r.running[e.Package][e.Test], e.Output)
}

var beginsCrash = regexp.MustCompile(`^(panic|fatal error): `)

func (r *report) endTest(e event) {
	output := r.running[e.Package][e.Test]
	delete(r.running[e.Package], e.Test)
	// Go attributes a crash or a timeout to the test that has printed last, even if that test has passed.
	if i := slices.IndexFunc(output, beginsCrash.MatchString); i >= 0 && e.Action != "fail" {
		r.running[e.Package][""] = append(r.running[e.Package][""], output[i:]...)
	}
	name := e.Package + " " + e.Test
	isSubtest := strings.Contains(e.Test, "/")
	r.ran[name] = r.ran[name] || e.Action != "skip"
	if !isSubtest {
		r.testTimes = append(r.testTimes, timing{name, e.Elapsed})
	}
	switch e.Action {
	case "skip":
		r.skips = append(r.skips, skip{name, skipReason(output)})
	case "fail":
		r.fail(name, output)
		if !isSubtest {
			r.failed++
		}
	case "pass":
		if !isSubtest {
			r.passed++
		}
	}
}

func (r *report) endPackage(e event) {
	unfinished := r.running[e.Package]
	delete(r.running, e.Package)
	r.endedPackages++
	result := "ok"
	switch e.Action {
	case "skip": // the package has no tests
		return
	case "fail":
		result = "FAIL"
		// After a crash or a timeout, the cause is in the output of the package, or of a test that has not ended.
		r.fail(e.Package, unfinished[""])
		for _, test := range slices.Sorted(maps.Keys(unfinished)) {
			if test != "" {
				r.fail(e.Package+" "+test+" (has not ended)", unfinished[test])
			}
		}
	}
	r.packageTimes = append(r.packageTimes, timing{e.Package, e.Elapsed})
	percent := min(100, 100*r.endedPackages/max(1, r.packages))
	fmt.Fprintf(r.out, "%3d%% %5s  %-4s  %s\n", percent, r.clock(), result, e.Package)
}

// fail prints a failure in full, and keeps it for the summary.
func (r *report) fail(name string, output []string) {
	f := failure{name, strings.Join(output, "")}
	r.failures = append(r.failures, f)
	if !r.verbose {
		fmt.Fprintf(r.out, "--- FAIL: %s\n%s", f.name, f.output)
	}
}

// clock returns the time since the start in minutes and seconds.
func (r *report) clock() string {
	seconds := int(r.elapsed().Seconds())
	return fmt.Sprintf("%d:%02d", seconds/60, seconds%60)
}
