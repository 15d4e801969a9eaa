package upkeeptest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
)

// findProgram returns the path of upkeep. If the user has not provided the program, findProgram builds it.
func findProgram() (string, error) {
	if named := os.Getenv("UPKEEP"); named != "" {
		path, err := exec.LookPath(named)
		if err != nil {
			return "", fmt.Errorf("UPKEEP names no program: %w; correct the variable, or unset it", err)
		}
		return path, nil
	}
	if path, err := exec.LookPath("upkeep"); err == nil {
		return path, nil
	}
	path, err := builtProgram()
	if err != nil {
		return "", fmt.Errorf("upkeep is not in PATH, and cannot be built: %w\n"+
			"To use an existing program instead, add it to PATH, or set UPKEEP to its path", err)
	}
	return path, nil
}

var builtProgram = sync.OnceValues(buildProgram)

// buildProgram returns the path of upkeep in the user's cache. It builds the program unless that is up to date.
func buildProgram() (string, error) {
	from, err := findSource()
	if err != nil {
		return "", err
	}
	id := sha256.Sum256([]byte(fmt.Sprintln(from, runtime.GOOS, runtime.GOARCH)))
	dir, err := cacheDir(filepath.Join("upkeeptest", fmt.Sprintf("%x", id[:8])))
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "upkeep")
	if runtime.GOOS == "windows" {
		program += ".exe"
	}
	if isUpToDate(program, from) {
		return program, nil
	}
	unlock := lock(dir)
	defer unlock()
	if isUpToDate(program, from) { // another process has built it
		return program, nil
	}
	return program, build(program, from)
}

// cacheDir creates a directory in the user's cache. Without a usable home, as in some containers, it uses the cache of
// the go command, which every build needs. In the temporary directory, another user could replace the program.
func cacheDir(name string) (string, error) {
	if dir := filepath.Join(userCache, name); cacheErr == nil && os.MkdirAll(dir, 0o777) == nil {
		return dir, nil
	}
	goCache, err := output(goCommand(startDir, "env", "GOCACHE"))
	if err != nil {
		return "", err
	}
	if !filepath.IsAbs(goCache) {
		return "", errors.New("there is no cache directory; set HOME or GOCACHE to a writable directory")
	}
	dir := filepath.Join(goCache, name)
	return dir, os.MkdirAll(dir, 0o777)
}

// buildArguments end the command lines that build the program. They override the flags in GOFLAGS that are meant for
// the user's own module.
var buildArguments = []string{
	"-mod=readonly", "-modfile=", "-race=false", "-cover=false", "-buildvcs=false", "-ldflags=-s -w", "./cmd/upkeep",
}

// isUpToDate reports whether a program exists, and was built from the current state of its source.
func isUpToDate(program string, from source) bool {
	if _, err := os.Stat(program); err != nil || from.checkout == "" {
		return err == nil
	}
	list := goCommand(from.checkout, append([]string{"list", "-f={{.Stale}}"}, buildArguments...)...)
	// The go command compares the source with the program in GOBIN. Downloads have to wait for the announcement.
	list.Env = append(list.Env, "GOBIN="+filepath.Dir(program), "GOPROXY=off")
	stale, err := output(list)
	return err == nil && stale == "false"
}

// build replaces a program in one step, because other processes may start it at any time.
func build(program string, from source) error {
	announce("upkeep is not in PATH, so it is built from %v into %s. The first build downloads the source and "+
		"its dependencies as needed, and takes a few minutes.", from, filepath.Dir(program))
	work, err := os.MkdirTemp(filepath.Dir(program), "work")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	root, err := from.fetch(work)
	if err != nil {
		return err
	}
	built := filepath.Join(work, filepath.Base(program))
	if _, err := output(goCommand(root, append([]string{"build", "-o", built}, buildArguments...)...)); err != nil {
		return err
	}
	return os.Rename(built, program)
}

// announce tells the user why the tests are delayed. It also writes to the terminal, because `go test ./...` holds back
// the output of a package until its tests have ended.
func announce(format string, args ...any) {
	line := "upkeeptest: " + fmt.Sprintf(format, args...) + "\n"
	fmt.Fprint(os.Stderr, line)
	if info, err := os.Stderr.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		return
	}
	name := "/dev/tty"
	if runtime.GOOS == "windows" {
		name = "CONOUT$"
	}
	if terminal, err := os.OpenFile(name, os.O_WRONLY, 0); err == nil {
		fmt.Fprint(terminal, line)
		terminal.Close()
	}
}
