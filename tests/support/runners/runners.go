// Package runners finds the test runners of other languages, and checks their reports, for the tests of packaging/testing.
package runners

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Python returns an interpreter that has the given modules. It skips the test if there is none.
func Python(t testing.TB, modules ...string) string {
	t.Helper()
	// The system's packages are only for the system's interpreter, which may not be the first one in PATH.
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		find := "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))"
		if exec.CommandContext(t.Context(), python, append([]string{"-c", find}, modules...)...).Run() == nil {
			return python
		}
	}
	t.Skip("no python3 has the modules", modules)
	return ""
}

// JUnit returns the class path of JUnit 5 and its console, as Debian's package junit5 installs them. It skips the test if they or the compiler
// are missing.
func JUnit(t testing.TB) string {
	t.Helper()
	if _, err := exec.LookPath("javac"); err != nil {
		t.Skip("javac is not installed")
	}
	var jars []string
	for name := range strings.FieldsSeq(`junit-jupiter-api junit-jupiter-engine junit-platform-commons junit-platform-console
		junit-platform-engine junit-platform-launcher junit-platform-reporting opentest4j apiguardian-api picocli`) {
		jar := "/usr/share/java/" + name + ".jar"
		if _, err := os.Stat(jar); err != nil {
			t.Skipf("%s is missing; install Debian's package junit5", jar)
		}
		jars = append(jars, jar)
	}
	return strings.Join(jars, string(os.PathListSeparator))
}

// RunJUnit returns the command that runs the tests in a class.
func RunJUnit(classPath, class string) []string {
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "org.junit.platform.console.ConsoleLauncher", "--disable-ansi-colors", "-c", class}
}

// CheckFailures runs one of the suites in tests/e2e/interop/languages/testdata, in which two tests pass and two fail on purpose. It checks that the report
// matches the pattern summary and contains the timelines, and that only the failed tests have left a recording.
func CheckFailures(t testing.TB, cmd *exec.Cmd, summary string) {
	t.Helper()
	dir := t.TempDir()
	cmd.Env = append(cmd.Environ(), "UPKEEP_RECORD="+dir, "NO_COLOR=1")
	out, err := cmd.CombinedOutput()
	for _, pattern := range []string{
		summary, `test +kill leader -> m\d was killed`, `>>> +the test expects a&b=1 to stay, but a has changed it to 2`,
		`(?i)The recording is in .*fails.?on.?its.?own\.html`,
	} {
		if err == nil || !regexp.MustCompile(pattern).Match(out) {
			t.Fatalf("%s: %v; nothing matches %s in\n%s", cmd, err, pattern, out)
		}
	}
	if pages, _ := filepath.Glob(filepath.Join(dir, "*.html")); len(pages) != 2 {
		t.Errorf("the recordings are %q", pages)
	}
}
