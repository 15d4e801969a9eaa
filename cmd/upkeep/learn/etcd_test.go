package learn

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// heldOnEtcd is a file with a line for each lab that passed on etcd: the name of the lab, and a hash of its text and of
// etcd's version. The test runs a lab on etcd again when either changes.
const heldOnEtcd = "testdata/held-on-etcd"

// proofOnEtcd returns the line that heldOnEtcd contains if the lab has passed on etcd.
func proofOnEtcd(t *testing.T, number int) string {
	t.Helper()
	name, text, err := labs.Text(number)
	if err != nil {
		t.Fatal(err)
	}
	version, err := os.ReadFile(filepath.Join(proc.Root(t), "tests", "e2e", "interop", "peer", "v37", "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%s %x", name, sha256.Sum256(append(version, text...)))
}

// labsForEtcd returns the numbers of the labs to run on etcd: all in a long run, otherwise those that have changed
// since they last passed.
func labsForEtcd(t *testing.T) (numbers []int) {
	t.Helper()
	file, err := os.Open(heldOnEtcd)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	defer file.Close()
	held := make(map[string]bool)
	for lines := bufio.NewScanner(file); lines.Scan(); {
		held[lines.Text()] = true
	}
	for i := range labs.Names() {
		if longrun.Asked(t) || !held[proofOnEtcd(t, i+1)] {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

// noteHeldOnEtcd records which labs passed on etcd.
func noteHeldOnEtcd(t *testing.T, passed func(number int) bool) {
	t.Helper()
	var lines strings.Builder
	for i := range labs.Names() {
		if passed(i + 1) {
			fmt.Fprintln(&lines, proofOnEtcd(t, i+1))
		}
	}
	if err := os.WriteFile(heldOnEtcd, []byte(lines.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
