package languages

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

const (
	goPackage    = "github.com/upkeep-kv/upkeep/packaging/testing/go"
	announcement = "is built from"
)

// userMachine is the machine of a user who has no upkeep. It has the user's module, and a repository in which
// testdata/standin takes the place of upkeep. Git finds it under the addresses of Upkeep and of a fork.
type userMachine struct {
	*testing.T
	module, repository string
	// tests is the user's test program. It asks the go command for the source, so it can serve any module.
	tests   string
	environ []string
}

func newUserMachine(t *testing.T, tests string) *userMachine {
	t.Parallel()
	m := &userMachine{T: t, module: t.TempDir(), repository: t.TempDir(), tests: tests}
	home := t.TempDir()
	for _, name := range []string{"go", "git", "env"} {
		path, err := exec.LookPath(name)
		check(t, err)
		check(t, os.Symlink(path, filepath.Join(home, name)))
	}
	settings := strings.Split(proc.Run(t, exec.Command("go", "env", "GOCACHE", "GOFLAGS")), "\n")
	m.environ, _ = standInEnviron(t)
	m.environ = append(m.environ, "PATH="+home, "HOME="+home, "GOCACHE="+settings[0], "GOPATH="+t.TempDir(),
		"GOTOOLCHAIN=local", "GOFLAGS=-modcacherw "+settings[1], "GOPRIVATE=*", "GIT_ALLOW_PROTOCOL=file",
		// Some systems for CI keep the cache inside the user's module.
		"XDG_CACHE_HOME="+filepath.Join(m.module, ".cache"))
	m.write(home, ".gitconfig", "[user]\nname = a\nemail = a@example.com\n[url \"file://"+m.repository+"\"]\n"+
		"insteadOf = https://github.com/upkeep-kv/upkeep\ninsteadOf = https://github.com/fork/upkeep\n")
	m.run(home, "go", "telemetry", "off") // its process would write to home after the test

	check(t, os.CopyFS(filepath.Join(m.repository, "packaging/testing/go"), os.DirFS(packages+"go")))
	m.write(m.repository, "go.mod", "module github.com/upkeep-kv/upkeep\ngo 1.22\n")
	m.run(m.repository, "git", "init")
	m.commit("first")
	m.write(m.module, "go.mod", "module example.com/user\ngo 1.22\n")
	m.write(m.module, "flags_test.go", readFile(t, "testdata/flags/go/flags_test.go"))
	return m
}

func (m *userMachine) write(dir, name, text string) {
	m.Helper()
	check(m.T, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
	check(m.T, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
}

// command returns a command without a terminal.
func (m *userMachine) command(dir string, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.Context(), words[0], words[1:]...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = dir, m.environ, &syscall.SysProcAttr{Setsid: true}
	return cmd
}

func (m *userMachine) run(dir string, words ...string) string {
	m.Helper()
	return strings.TrimSpace(proc.Run(m.T, m.command(dir, words...)))
}

// commit changes the edition of the program, and returns the hash of the commit.
func (m *userMachine) commit(edition string) string {
	m.Helper()
	m.write(m.repository, "cmd/upkeep/main.go",
		strings.Replace(readFile(m.T, "testdata/standin/main.go"), `"first"`, `"`+edition+`"`, 1))
	m.run(m.repository, "git", "add", ".")
	m.run(m.repository, "git", "commit", "--message", edition)
	return m.run(m.repository, "git", "rev-parse", "HEAD")
}

// replace makes the user's module take the package from a directory or from another module.
func (m *userMachine) replace(with string) {
	m.run(m.module, "go", "mod", "edit", "-replace="+goPackage+"="+with)
	m.run(m.module, "go", "mod", "tidy")
}

// test runs the user's tests in three processes at once. It checks the edition that they get, and how often it is
// built.
func (m *userMachine) test(edition string, builds int) {
	m.Helper()
	files := func() string {
		sums, _ := os.ReadFile(filepath.Join(m.module, "go.sum")) // it need not exist
		return readFile(m.T, filepath.Join(m.module, "go.mod")) + string(sums)
	}
	before, outputs := files(), make([]string, 3)
	var running sync.WaitGroup
	for i := range outputs {
		running.Go(func() {
			out, err := m.command(m.module, m.tests, "-test.v").CombinedOutput()
			if outputs[i] = string(out); err != nil || !strings.Contains(outputs[i], "edition "+edition) {
				m.Errorf("%v; want the edition %s in\n%s", err, edition, out)
			}
		})
	}
	running.Wait()
	// On a machine that stalls, the lock may expire, and a second process then builds, too.
	got := strings.Count(strings.Join(outputs, ""), announcement)
	if (got > 0) != (builds > 0) || got == len(outputs) {
		m.Errorf("%d builds, want %d:\n%s", got, builds, outputs)
	}
	if after := files(); after != before {
		m.Errorf("the user's module has changed from\n%s\nto\n%s", before, after)
	}
}

func (m *userMachine) fails(want string) {
	m.Helper()
	if out, err := m.command(m.module, m.tests).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		m.Errorf("%v; want %q in\n%s", err, want, out)
	}
}

// TestGoBuildsProgram checks which program the package for Go builds if it finds none.
func TestGoBuildsProgram(t *testing.T) {
	t.Parallel()
	proc.Needs(t, "git")
	tests := suites["go"](t, "testdata/flags/go").command[0]
	t.Run("checkout", func(t *testing.T) {
		m := newUserMachine(t, tests)
		m.replace(m.repository + "/packaging/testing/go")
		m.test("first", 1)
		m.test("first", 0)
		m.run(m.module, "go", "mod", "vendor")
		flags := m.run(m.module, "go", "env", "GOFLAGS") + " -mod=vendor -race" // are not meant for upkeep
		m.environ = append(m.environ, "GOFLAGS="+flags, "CGO_ENABLED=1")
		m.commit("second")
		m.test("second", 1)
		m.write(m.repository, "cmd/upkeep/broken.go", "package main\nvar _ = missing\n")
		m.fails("undefined: missing")
		check(t, os.RemoveAll(filepath.Join(m.repository, "cmd")))
		m.fails("is not inside a checkout of Upkeep")
	})
	t.Run("without a home", func(t *testing.T) {
		m := newUserMachine(t, tests)
		m.replace(m.repository + "/packaging/testing/go")
		m.environ = append(m.environ, "HOME=", "XDG_CACHE_HOME=")
		id := sha256.Sum256(fmt.Appendln(nil, m.repository, runtime.GOOS, runtime.GOARCH))
		defer os.RemoveAll(fmt.Sprintf("%s/upkeeptest/%x", m.run(m.module, "go", "env", "GOCACHE"), id[:8]))
		m.test("first", 1)
		m.environ = append(m.environ, "HOME=/dev/null")
		m.test("first", 0)
	})
	t.Run("commit", func(t *testing.T) {
		m := newUserMachine(t, tests)
		m.run(m.module, "go", "get", goPackage+"/upkeeptest")
		second := m.commit("second")
		m.test("first", 1)
		m.replace("github.com/fork/upkeep/packaging/testing/go@" + second)
		m.test("second", 1)
		check(t, os.RemoveAll(m.repository))
		m.test("second", 0)
	})
	t.Run("tags", func(t *testing.T) {
		m := newUserMachine(t, tests)
		m.run(m.repository, "git", "tag", "packaging/testing/go/v0.1.0")
		m.run(m.repository, "git", "tag", "packaging/testing/go/v0.3.0", m.commit("second"))
		third := m.commit("third")
		m.run(m.repository, "git", "tag", "v0.1.0")
		m.run(m.module, "go", "get", goPackage+"@v0.1.0")
		m.test("first", 1)
		m.run(m.module, "go", "get", goPackage+"@"+third) // its version follows v0.3.0, which the main module lacks
		m.test("third", 1)
	})
	t.Run("errors", func(t *testing.T) {
		m := newUserMachine(t, tests)
		m.run(m.module, "go", "get", goPackage+"/upkeeptest")
		m.environ = append(m.environ, "GOPRIVATE=", "GOPROXY=off")
		m.fails("the same GOPROXY and GOPRIVATE as go get")
		m.environ = append(m.environ, "UPKEEP="+filepath.Join(m.module, "missing"))
		m.fails("UPKEEP names no program")
	})
	t.Run("after a killed build", func(t *testing.T) {
		m := newUserMachine(t, tests)
		m.replace(m.repository + "/packaging/testing/go")
		m.test("first", 1)
		programs, _ := filepath.Glob(filepath.Join(m.module, ".cache/upkeeptest/*/upkeep")) // the pattern is valid
		if len(programs) != 1 {
			t.Fatalf("the cache has the programs %q", programs)
		}
		lock := filepath.Join(filepath.Dir(programs[0]), "lock")
		check(t, os.Rename(programs[0], lock))
		check(t, os.Chtimes(lock, time.Time{}, time.Now().Add(-time.Hour)))

		// The announcement reaches the terminal, although the output goes elsewhere.
		screen, terminal, err := pty.Open()
		check(t, err)
		defer screen.Close()
		defer terminal.Close()
		cmd := m.command(m.module, tests)
		cmd.Stdin, cmd.SysProcAttr.Setctty = terminal, true
		proc.Run(t, cmd)
		terminal.Close()
		if line, err := bufio.NewReader(screen).ReadString('\n'); !strings.Contains(line, announcement) {
			t.Errorf("the terminal shows %q: %v", line, err)
		}
	})
}
