// Package releases lists the releases of Upkeep, and builds their programs from the history of the repository.
//
// Its tests check that the data of every release still opens. testdata has one archive for each line of releases.txt,
// which the real programs of that release have written:
//
//	stopped/      a data directory after a clean stop
//	killed/       the same directory after kill -9, when the last changes were only in the log
//	final.txt     what both contain, according to the release
//	snapshot.db   a snapshot from before these last changes
//	backups/      a full backup and two incremental ones, which end where the snapshot does
//	saved.txt     what the snapshot and the backups contain
//
// `make record-release` adds the next release. An archive is never recorded again: users have such files.
package releases

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

//go:embed releases.txt
var list string

// Release is a published state of the repository.
type Release struct {
	Name   string
	Commit string
}

// All returns the releases, oldest first.
func All(t testing.TB) (all []Release) {
	t.Helper()
	for line := range strings.Lines(list) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || strings.HasPrefix(line, "#"):
		case slices.ContainsFunc(all, func(r Release) bool { return r.Name == fields[0] }):
			t.Fatalf("releases.txt has %s twice; add +1 to the name of the later commit", fields[0])
		case len(fields) == 2:
			all = append(all, Release{Name: fields[0], Commit: fields[1]})
		default:
			t.Fatalf("releases.txt has the line %q, want a name and a commit", line)
		}
	}
	return all
}

// Newest returns the last release.
func Newest(t testing.TB) Release {
	t.Helper()
	all := All(t)
	return all[len(all)-1]
}

// Named returns the release with a name.
func Named(t testing.TB, name string) Release {
	t.Helper()
	all := All(t)
	i := slices.IndexFunc(all, func(r Release) bool { return r.Name == name })
	if i < 0 {
		t.Fatalf("releases.txt lacks %s", name)
	}
	return all[i]
}

// building keeps parallel tests from compiling into the same directory.
var building sync.Mutex

// Build returns the paths of the release's programs. The first call compiles them into bin/releases.
func (r Release) Build(t testing.TB) (upkeep, upkeepctl string) {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	dir := filepath.Join(proc.Root(t), "bin", "releases", r.Commit)
	if _, err := os.Stat(dir); err != nil {
		r.compile(t, dir)
	}
	return filepath.Join(dir, "upkeep"), filepath.Join(dir, "upkeepctl")
}

// compile creates dir with the programs. A build that is interrupted leaves no dir.
func (r Release) compile(t testing.TB, dir string) {
	t.Helper()
	source := t.TempDir()
	archive := filepath.Join(t.TempDir(), "source.tar")
	export := exec.Command("git", "-C", proc.Root(t), "archive", "-o", archive, r.Commit)
	if out, err := export.CombinedOutput(); err != nil {
		t.Fatalf("cannot read release %s from the history; in a shallow clone, run `git fetch --unshallow`: %v\n%s",
			r.Name, err, out)
	}
	proc.Run(t, exec.Command("tar", "-x", "-f", archive, "-C", source))
	unfinished := dir + ".tmp"
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", unfinished+"/", "./cmd/upkeep", "./cmd/upkeepctl")
	build.Dir, build.Env = source, append(os.Environ(), "GOWORK=off")
	proc.Run(t, build)
	if err := os.Rename(unfinished, dir); err != nil {
		t.Fatal(err)
	}
}
