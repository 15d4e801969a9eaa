// Package unchanged keeps the gate from repeating tests that do not depend on Upkeep's code, such as a script on a
// pinned etcd, or the search of a model. The file passed.txt beside such tests has a hash of the inputs with which each
// has passed. The gate runs a test only if its inputs have changed, and the full run always does.
//
// After a change of the inputs, update the file with
//
//	go test ./PACKAGE -run TEST -passed
//
// The hash does not cover the Go code that runs the test, so only the full run notices a mistake there.
package unchanged

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const file = "passed.txt"

var update = flag.Bool("passed", false, "note the inputs of the tests that pass in "+file)

// mu guards the file against parallel tests.
var mu sync.Mutex

// Skip leaves the test to the full run if it has passed with the same inputs.
func Skip(t testing.TB, inputs ...string) {
	t.Helper()
	passed := fmt.Sprintf("%s %x\n", t.Name(), sha256.Sum256(fmt.Appendf(nil, "%q", inputs)))
	mu.Lock()
	defer mu.Unlock()
	if slices.Contains(read(t), passed) {
		longrun.Only(t)
	}
	t.Cleanup(func() {
		if *update && !t.Failed() && !t.Skipped() {
			note(t, passed)
		}
	})
}

// SkipOnEtcd is like Skip, for a test that plays the script at path on the pinned etcd.
func SkipOnEtcd(t testing.TB, path string) {
	t.Helper()
	script, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	version, err := os.ReadFile(filepath.Join(proc.Root(t), "tests", "e2e", "interop", "peer", "v37", "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	Skip(t, string(script), string(version))
}

func read(t testing.TB) (notes []string) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return slices.Collect(strings.Lines(string(text)))
}

// note replaces the line of the test.
func note(t testing.TB, passed string) {
	mu.Lock()
	defer mu.Unlock()
	notes := slices.DeleteFunc(read(t), func(line string) bool { return strings.HasPrefix(line, t.Name()+" ") })
	notes = append(notes, passed)
	slices.Sort(notes)
	if err := os.WriteFile(file, []byte(strings.Join(notes, "")), 0o644); err != nil {
		t.Error(err)
	}
}
