package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/runners"
)

// These tests install the packages of packaging/testing into new projects, without a network, and run the quick start of each page.

// project is a new project with environment variables of its own.
type project struct {
	t       *testing.T
	dir     string
	environ []string
}

func newProject(t *testing.T) *project {
	return &project{t, t.TempDir(), append(os.Environ(), "UPKEEP=", "CGO_ENABLED=0")}
}

func (p *project) write(name, text string) {
	p.t.Helper()
	check(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
}

func (p *project) command(words ...string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), words[0], words[1:]...)
	cmd.Dir, cmd.Env = p.dir, p.environ
	return cmd
}

// run runs a command, whose output must match a pattern.
func (p *project) run(pattern string, words ...string) {
	p.t.Helper()
	if out, err := p.command(words...).CombinedOutput(); err != nil || !regexp.MustCompile(pattern).Match(out) {
		p.t.Fatalf("%s: %v; want %s in\n%s", words, err, pattern, out)
	}
}

// useProgram unpacks the archive for this machine, for the packages that do not contain the program.
func (p *project) useProgram() {
	p.t.Helper()
	p.run("", "tar", "--strip-components=1", "-xf", made(p.t, "upkeep-*-"+runtime.GOOS+"-"+runtime.GOARCH+".tar.gz"))
	p.environ = append(p.environ, "UPKEEP="+filepath.Join(p.dir, "upkeep"))
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	check(t, err)
	return string(text)
}

// quickStart returns the first example on the page of a package.
func quickStart(t *testing.T, language string) string {
	t.Helper()
	found := regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindStringSubmatch(readText(t, "packaging/testing/"+language+"/README.md"))
	if found == nil || strings.Count(found[1], "\n") != 5 {
		t.Fatalf("the page has no example of five lines: %q", found)
	}
	return found[1]
}

func TestPythonKit(t *testing.T) {
	wheels, p := made(t, "testing"), newProject(t)
	python := runners.Python(t, "pytest", "pip")
	site := filepath.Join(p.dir, "site")
	p.run("Successfully installed", python, "-m", "pip", "install", "--no-index", "--find-links", wheels, "--target", site, "upkeep-testing")
	if _, err := os.Stat(filepath.Join(site, "upkeep_testing", "bin")); err != nil {
		t.Errorf("pip has not chosen the wheel with the program: %v", err)
	}
	p.environ = append(p.environ, "PYTHONPATH="+site)
	p.write("test_start.py", quickStart(t, "python"))
	p.run("1 passed", python, "-m", "pytest", "test_start.py")
	t.Run("types", func(t *testing.T) {
		(&project{t, p.dir, p.environ}).run("no issues", runners.Python(t, "pytest", "mypy"), "-m", "mypy", "--strict",
			"--allow-untyped-decorators", "-p", "upkeep_testing") // older versions of pytest have decorators without types
	})
}

const typedTest = `import { Cluster, UpkeepError, withCluster } from '@upkeep-kv/testing';
const test: () => Promise<void> = withCluster(async (etcd: Cluster) => {
  await etcd.crash({ endpoints: await etcd.client('a', { keep: 'granted' }) });
  await etcd.fail('late', { by: 100, member: 'leader' }).catch((err: UpkeepError) => err.message);
  // @ts-expect-error
  await etcd.kill('boss');
}, { like: 'etcd' });
`

func TestNodeKit(t *testing.T) {
	main, program, p := made(t, "testing/upkeep-kv-testing-[0-9]*.tgz"), made(t, "testing/upkeep-kv-testing-[a-z]*.tgz"), newProject(t)
	proc.Needs(t, "npm")
	p.write("package.json", "{}")
	p.run("added 2 packages", "npm", "install", "--offline", "--no-audit", "--no-fund", "--save-dev", main, program)
	p.write("start.test.js", quickStart(t, "node"))
	p.run("# pass 1", "node", "--test", "--test-reporter=tap")

	// The runners and the compiler come from the registry.
	p.run("", "npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "jest@29", "vitest@3", "typescript@5")
	p.write("package.test.js", readText(t, "tests/e2e/interop/languages/testdata/node/package.test.js"))
	runners.CheckFailures(t, p.command("npx", "--no", "--", "jest", "package.test.js"), `2 failed, 2 passed`)
	runners.CheckFailures(t, p.command("npx", "--no", "--", "vitest", "run", "--globals", "package.test.js"), `2 failed \| 2 passed`)
	p.write("typed.mts", typedTest)
	p.run("", "npx", "--no", "--", "tsc", "--strict", "--module", "nodenext", "typed.mts")
	p.run("", "node", "typed.mjs")
}

func TestGoKit(t *testing.T) {
	const kit = "github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
	proxy, p := made(t, "testing/go"), newProject(t)
	p.useProgram()
	p.environ = append(p.environ, "GOPROXY=file://"+filepath.ToSlash(proxy), "GONOSUMDB=github.com/upkeep-kv", "GOMODCACHE="+t.TempDir(), "GOFLAGS=-modcacherw")
	p.run("", "go", "mod", "init", "example.com/start")
	p.run("added", "go", "get", kit)
	p.write("start_test.go", "package start\nimport (\"testing\"; \"time\"; \""+kit+"\")\n"+quickStart(t, "go"))
	p.run("was killed", "go", "test", "-v")
	p.run("", "go", "vet", kit)
}

func TestJavaKit(t *testing.T) {
	junit, p := runners.JUnit(t), newProject(t)
	path := strings.Join([]string{junit, made(t, "testing/upkeep-testing-*[0-9].jar"), "."}, string(os.PathListSeparator))
	p.useProgram()
	p.write("FailoverTest.java", `import io.github.upkeepkv.testing.*;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
`+quickStart(t, "java"))
	p.run("", "javac", "-cp", path, "FailoverTest.java")
	p.run("1 tests successful", runners.RunJUnit(path, "FailoverTest")...)
}
