package proc

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	_ "github.com/upkeep-kv/upkeep/tests/support/testenv" // programs must not inherit the developer's settings
)

var built struct {
	sync.Mutex
	done map[string]bool
}

// Build builds one of Upkeep's commands and returns the path of the program.
func Build(t testing.TB, command string) string {
	t.Helper()
	path, err := Program(command)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Program builds one of Upkeep's commands and returns the path of the program, like Build. It returns errors, so that
// TestMain can use it. Each command is built once per test process.
//
// If UPKEEP_TEST_PROGRAMS is set, `make test` has already built the commands, and Program only returns the path. The
// value is a checksum of the programs. `go test` treats environment variables that a test reads as part of its input,
// and therefore reuses a cached result only while the programs are unchanged.
func Program(command string) (string, error) {
	if os.Getenv("UPKEEP_TEST_PROGRAMS") != "" {
		if dir, bin, err := locate(); err != nil || filepath.Dir(bin) == dir {
			return filepath.Join(bin, command), err
		}
	}
	return build(command, "./cmd/"+command)
}

func build(command, source string) (string, error) {
	built.Lock()
	defer built.Unlock()
	dir, bin, err := locate()
	if err != nil {
		return "", err
	}
	if runtime.GOOS == "windows" {
		command += ".exe"
	}
	path := filepath.Join(bin, command)
	overlay := os.Getenv("UPKEEP_TEST_OVERLAY") // tests/prove tests changed sources
	if overlay != "" {
		path = filepath.Join(filepath.Dir(overlay), command)
	}
	if built.done[path] {
		return path, nil
	}
	lock, err := lockPrograms(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	defer lock.Close()
	cmd := exec.Command("go", "build", "-mod=readonly", "-overlay", overlay, "-o", path, source)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building %s: %w\n%s", command, err, out)
	}
	if _, err := os.Stat(path); err != nil { // this access makes the program part of the test's input for `go test`
		return "", err
	}
	if built.done == nil {
		built.done = map[string]bool{}
	}
	built.done[path] = true
	return path, nil
}

// lockPrograms waits until no other test process builds a program in dir. `go test ./...` runs several at a time. If two
// of them found a program missing, one would still be writing the file while the other runs it ("text file busy").
func lockPrograms(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	for {
		if lock, err := vfs.LockDir(dir); !errors.Is(err, vfs.ErrLocked) {
			return lock, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

const module = "github.com/upkeep-kv/upkeep"

var ownModule = regexp.MustCompile(`(?m)^module ` + module + `\s*$`)

// locate returns the root of Upkeep's source, and the directory for its programs. In another module, the source is that
// of the required version. It may be read-only, so the programs are in the user's cache.
func locate() (source, bin string, err error) {
	if dir, err := root(); err == nil {
		if text, _ := os.ReadFile(filepath.Join(dir, "go.mod")); ownModule.Match(text) {
			return dir, filepath.Join(dir, "bin"), nil
		}
	}
	var reason strings.Builder
	list := exec.Command("go", "list", "-mod=readonly", "-find", "-f", "{{.Module.Dir}}", module+"/tests/proc")
	list.Stderr = &reason
	out, err := list.Output()
	if err != nil {
		return "", "", fmt.Errorf("finding the source of %s: %w\n%s", module, err, &reason)
	}
	cache, err := os.UserCacheDir()
	bin = filepath.Join(cache, "upkeep", fmt.Sprintf("%.8x", sha256.Sum256(out)))
	return strings.TrimSpace(string(out)), bin, err
}
