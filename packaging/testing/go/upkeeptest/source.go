package upkeeptest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This package is a module of its own, in a subdirectory of the main module.
const (
	mainModule   = "github.com/upkeep-kv/upkeep"
	subdirectory = "/packaging/testing/go"
)

// These are read before any test has run, because tests may change the directory and the environment.
var (
	startDir, _         = os.Getwd() // on an error, the go command uses the current directory
	startEnviron        = os.Environ()
	userCache, cacheErr = os.UserCacheDir()
)

// source is the source code of upkeep that belongs to this package.
type source struct {
	// checkout is the root of a checkout. If it is "", the source has to be downloaded.
	checkout string
	// module is the path of the main module, or of a fork. version is the version of the module of this package.
	module, version string
}

func (s source) String() string { return cmp.Or(s.checkout, s.module+"@"+s.version) }

// module is the description of a module that `go list` and `go mod download` print.
type module struct {
	Path, Version, Dir, Error string
	Replace                   *module
	Origin                    struct{ Hash string }
}

// findSource asks the go command where the user's module has this package from.
func findSource() (source, error) {
	list := goCommand(startDir, "list", "-m", "-json", mainModule+subdirectory)
	list.Env = startEnviron // with the user's workspace
	text, err := output(list)
	if err != nil {
		return source{}, fmt.Errorf("%w\nRun the tests inside their module, with the go command in PATH", err)
	}
	var m module
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return source{}, fmt.Errorf("reading the output of go list: %w", err)
	}
	if m.Replace != nil {
		m = *m.Replace
	}
	if m.Version == "" {
		return checkoutAround(m.Dir)
	}
	path, found := strings.CutSuffix(m.Path, subdirectory)
	if !found {
		return source{}, fmt.Errorf("the module %s is not inside a repository of Upkeep; "+
			"use one whose path ends with %s", m.Path, subdirectory)
	}
	return source{module: path, version: m.Version}, nil
}

func checkoutAround(dir string) (source, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return source{}, err
	}
	root, found := strings.CutSuffix(dir, filepath.FromSlash(subdirectory))
	if _, err := os.Stat(filepath.Join(root, "cmd", "upkeep")); err != nil || !found {
		return source{}, fmt.Errorf("%s is not inside a checkout of Upkeep; "+
			"replace the module with the directory %s of a whole checkout", dir, subdirectory[1:])
	}
	return source{checkout: root}, nil
}

// pseudoVersion matches the version of a commit without a tag, such as v0.0.0-20260102100405-0123456789ab.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// fetch returns the root of the source, which it downloads if necessary. work is an empty directory.
func (s source) fetch(work string) (root string, err error) {
	if s.checkout != "" {
		return s.checkout, nil
	}
	// The cache may be inside the user's module, whose files must not change.
	if err := os.WriteFile(filepath.Join(work, "go.mod"), []byte("module download\n"), 0o666); err != nil {
		return "", err
	}
	// The two modules have tags of their own, so a version of one need not exist for the other, or be the same commit.
	queries := []string{s.version}
	if found := pseudoVersion.FindStringSubmatch(s.version); found != nil {
		queries = append(queries, found[1])
	} else if own, err := download(work, s.module+subdirectory, s.version); err == nil && own.Origin.Hash != "" {
		queries = []string{own.Origin.Hash, s.version}
	}
	var errs []error
	for _, query := range queries {
		m, err := download(work, s.module, query)
		if err == nil {
			return m.Dir, nil
		}
		errs = append(errs, err)
	}
	return "", fmt.Errorf("%w\nRun the tests with the same GOPROXY and GOPRIVATE as go get", errors.Join(errs...))
}

func download(work, path, query string) (m module, err error) {
	text, err := output(goCommand(work, "mod", "download", "-modfile=", "-json", path+"@"+query))
	decodeErr := json.Unmarshal([]byte(text), &m)
	if m.Error != "" {
		return m, errors.New(m.Error)
	}
	return m, cmp.Or(err, decodeErr)
}

// goCommand returns a go command that works on the module in a directory alone, and builds for this machine.
func goCommand(dir string, arguments ...string) *exec.Cmd {
	cmd := exec.Command("go", arguments...)
	cmd.Dir, cmd.Env = dir, append(slices.Clone(startEnviron), "GOWORK=off", "GOOS=", "GOARCH=")
	return cmd
}

// output runs a go command, and returns its output, even after an error.
func output(cmd *exec.Cmd) (string, error) {
	var complaints strings.Builder
	cmd.Stderr = &complaints
	text, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("go %s: %s", cmd.Args[1], cmp.Or(strings.TrimSpace(complaints.String()), err.Error()))
	}
	return strings.TrimSpace(string(text)), err
}
