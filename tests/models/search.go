package models

import (
	"context"
	"embed"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// shortest is a compiler option with which Spin searches breadth-first.
const shortest = "-DBFS"

const (
	// memoryMB limits the memory of one search, and searchTimeout its time.
	memoryMB      = "2000"
	searchTimeout = 10 * time.Minute
)

//go:embed *.pml *.h
var files embed.FS

// needSpin skips the test if Spin or a C compiler is missing.
func needSpin(t testing.TB) {
	t.Helper()
	for _, tool := range []string{"spin", "cc"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed; on Debian, run `apt-get install spin gcc`", tool)
		}
	}
}

// compiler returns the C compiler for the given options. Searches without optimization are so short that compiling takes most of their
// time. tcc compiles twenty times as fast as gcc.
func compiler(options []string) string {
	if _, err := exec.LookPath("tcc"); err == nil && slices.Contains(options, "-O0") {
		return "tcc"
	}
	return "cc"
}

// read returns the texts of the given files, which are models or are included by models.
func read(t testing.TB, names ...string) sources {
	t.Helper()
	s := sources{}
	for _, name := range names {
		text, err := files.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		s[name] = string(text)
	}
	return s
}

// sources are the texts of a model and of the files that it includes, by name.
type sources map[string]string

var (
	failedAt  = regexp.MustCompile(`(\S+):(\d+), Error: assertion violated`)
	invariant = regexp.MustCompile(`/\* ([A-Z]+) \*/`)
	states    = regexp.MustCompile(`(\d+) states, stored`)
)

// search tries all behaviors of a model. If an invariant can be violated, search logs the events that lead to the violation and returns the
// name of the invariant, which is in a comment next to the assertion. Otherwise, it returns "". The options are passed to the C compiler.
// With the option shortest, search finds the violation with the fewest steps, but needs more memory.
func (s sources) search(t testing.TB, file string, constants []string, options ...string) (violated string) {
	t.Helper()
	violated, _ = s.explore(t, file, constants, options...)
	return violated
}

// explore does the work of search, and also returns the output of the program that has searched the model.
func (s sources) explore(t testing.TB, file string, constants []string, options ...string) (violated, output string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range s {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var defines []string
	for _, c := range constants {
		defines = append(defines, "-D"+c)
	}
	spin := func(flags ...string) []string { return slices.Concat([]string{"spin"}, defines, flags, []string{file}) }
	var used time.Duration
	run := func(args ...string) string {
		ctx, cancel := context.WithTimeout(t.Context(), searchTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil && !errors.As(err, new(*exec.ExitError)) || ctx.Err() != nil {
			t.Fatalf("%s: %v, %v\n%s", strings.Join(args, " "), err, ctx.Err(), out)
		}
		used += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		return string(out)
	}
	said := run(spin("-a")...)
	said += run(append([]string{compiler(options), "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=" + memoryMB, "-o", "pan", "pan.c"}, options...)...)
	if _, err := os.Stat(filepath.Join(dir, "pan")); err != nil {
		t.Fatalf("the model does not compile:\n%s", said)
	}
	said = run("./pan", "-w20", "-E") // -E: processes may stop in any state
	found := states.FindStringSubmatch(said)
	incomplete := strings.Contains(said, "max search depth too small") || strings.Contains(said, "Search not completed")
	if found == nil || incomplete && !strings.Contains(said, "errors: 1") {
		t.Fatalf("the search did not complete:\n%s", said)
	}
	t.Logf("%s states in %v of processor time %v", found[1], used.Round(time.Millisecond), constants)
	if strings.Contains(said, "errors: 0") {
		return "", said
	}
	story := run(spin("-t", "-T")...)
	at := failedAt.FindStringSubmatch(story)
	if at == nil {
		t.Fatalf("the search failed, but not at an assertion:\n%s\n%s", said, story)
	}
	var events []string
	for line := range strings.Lines(story) {
		if strings.HasPrefix(line, "#processes") { // the values of all variables follow
			break
		}
		if !strings.HasPrefix(line, "spin: ") {
			events = append(events, line)
		}
	}
	t.Logf("%s", strings.Join(events, ""))
	line, _ := strconv.Atoi(at[2])
	name := invariant.FindStringSubmatch(strings.Split(s[at[1]], "\n")[line-1])
	if name == nil {
		t.Fatalf("the assertion at %s:%d has no name", at[1], line)
	}
	return name[1], said
}
