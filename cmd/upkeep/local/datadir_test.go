package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
)

// create creates files, each of which contains its own name.
func create(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		check(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(name), 0o600)))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// hasFiles checks the contents of files. "" stands for a missing file.
func hasFiles(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	for name, text := range want {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != text {
			t.Errorf("%s contains %q, want %q", name, got, text)
		}
	}
}

func TestDataDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	create(t, dir, ".gitkeep", ".DS_Store", ".gitignore")
	d, err := openDataDir(dir)
	check(t, err)
	if _, err := openDataDir(dir); !errors.Is(err, errInUse) || !project.IsRunning(dir) {
		t.Errorf("second use at once: %v", err)
	}
	check(t, d.save(layout{Plan: localcluster.Plan{Members: 3, Flags: []string{"--a-longer-layout"}}}))
	check(t, errors.Join(d.save(layout{Plan: localcluster.Plan{Members: 4, BasePort: 3000}}), d.close()))
	create(t, dir, "m1/x", "m4/x", "kept/x", "mine/x", project.ControlFile)
	if d, err = openDataDir(dir); err != nil || d.saved.Members != 4 || d.saved.BasePort != 3000 {
		t.Fatalf("second run: %+v, %v", d, err)
	}
	defer d.close()
	check(t, d.removeMembers())
	hasFiles(t, dir, map[string]string{
		"m1/x": "", "m4/x": "", project.ControlFile: "",
		"kept/x": "kept/x", "mine/x": "mine/x", ".gitignore": ".gitignore",
	})
	for _, foreign := range []string{"notes.txt", ".git/HEAD"} {
		dir := t.TempDir()
		create(t, dir, foreign)
		if _, err := openDataDir(dir); err == nil || !strings.Contains(err.Error(), "was not created by upkeep local") {
			t.Errorf("a directory with %s: %v", foreign, err)
		}
	}
}

// TestInterruptedRefounding checks each state in which a crash can leave the change from two members to three.
func TestInterruptedRefounding(t *testing.T) {
	const next, gathered = nextDir + "/", nextDir + "/" + previousDir
	renames := [][2]string{
		{next + "temporary", next + project.LayoutFile}, {"m1", gathered + "/m1"}, {"m2", gathered + "/m2"},
		{gathered, previousDir}, {next + "m1", "m1"}, {next + "m2", "m2"}, {next + "m3", "m3"},
	}
	for done := range len(renames) + 1 {
		dir := t.TempDir()
		create(t, dir, "m1/x", "m2/x", next+"m1/x", next+"m2/x", next+"m3/x", gathered+"/.keep")
		check(t, os.WriteFile(filepath.Join(dir, project.LayoutFile), []byte(`{"members":2,"basePort":2379}`), 0o600))
		check(t, os.WriteFile(filepath.Join(dir, renames[0][0]), []byte(`{"members":3,"basePort":2379}`), 0o600))
		for _, r := range renames[:done] {
			check(t, os.Rename(filepath.Join(dir, r[0]), filepath.Join(dir, r[1])))
		}
		d, err := openDataDir(dir)
		check(t, err)
		members, want := 2, map[string]string{"m1/x": "m1/x", "m2/x": "m2/x", next + "m1/x": ""}
		if done > 0 {
			members, want = 3, map[string]string{
				"m1/x": next + "m1/x", "m2/x": next + "m2/x", "m3/x": next + "m3/x", next + project.LayoutFile: "",
				previousDir + "/m1/x": "m1/x", previousDir + "/m2/x": "m2/x",
			}
		}
		if hasFiles(t, dir, want); d.saved.Members != members {
			t.Errorf("after %d steps, there are %d members", done, d.saved.Members)
		}
		check(t, d.close())
	}
}

func TestNextRun(t *testing.T) {
	last := localcluster.Plan{
		Members: 4, Added: 1, Removed: []int{2}, BasePort: 3000, Like: "etcd", Flags: []string{"--a"},
	}
	for args, want := range map[string]string{
		"":                             "false 4 [2] 3000 etcd [--a]",
		"--members 3 --base-port 3000": "false 4 [2] 3000 etcd [--a]",
		"exec -- make":                 "false 4 [2] 3000 etcd [--a]",
		"exec -- --b -- make":          "false 4 [2] 3000 etcd [--b]",
		"--like= --":                   "false 4 [2] 3000  []",
		"--members 5":                  "true 5 [] 3000 etcd [--a]",
		"--base-port 4000":             "true 3 [] 4000 etcd [--a]",
		"--tls":                        "true 3 [] 3000 etcd [--a]",
		"-- --force-new-cluster":       "true 3 [] 3000 etcd [--a]",
		"-- --b -force-new-cluster=1":  "true 3 [] 3000 etcd [--b]",
		"-- --force-new-cluster=false": "false 4 [2] 3000 etcd [--a]",
	} {
		o, err := parseOptions(strings.Fields(args))
		check(t, err)
		p, moves := o.after(last)
		if got := fmt.Sprintln(moves, p.Members, p.Removed, p.BasePort, p.Like, p.Flags); got != want+"\n" {
			t.Errorf("%q: %swant %s", args, got, want)
		}
	}
}

// TestFollowLog checks that a reader gets each line once, while the log continues in a new file.
func TestFollowLog(t *testing.T) {
	log := &logFile{path: filepath.Join(t.TempDir(), logName)}
	check(t, log.open())
	defer log.close()
	writes := []string{"\x1b[36mm1 a", "b\n", strings.Repeat("x", logBytes) + "\nm1 c\n", "m2 d\nm1 e\n"}
	for range 2 { // the second reader begins with the older file
		var out strings.Builder
		check(t, copyLog(&out, log.path, "m1 ", func() bool {
			if len(writes) > 0 {
				fmt.Fprint(log, writes[0])
				writes = writes[1:]
			}
			return len(writes) > 0
		}))
		if out.String() != "m1 ab\nm1 c\nm1 e\n" {
			t.Errorf("%q", &out)
		}
	}
	hasFiles(t, filepath.Dir(log.path), map[string]string{logName: "m2 d\nm1 e\n"})
}

func TestEmptyVariablesAreRemoved(t *testing.T) {
	for shell, want := range map[string]string{"sh": "unset A", "fish": "set -e A;", "powershell": "$env:A = $null"} {
		if got := assignments(shell, "", []string{"A="}); got != want+"\n" {
			t.Errorf("%s: %s", shell, got)
		}
	}
}

func TestAssignments(t *testing.T) {
	for shell, want := range map[string]string{
		"sh": `export A='$x'\''\'`, "fish": `set -gx A '$x\'\\';`, "powershell": `$env:A = '$x''\'`,
	} {
		if got := assignments(shell, "", []string{`A=$x'\`}); got != want+"\n" {
			t.Errorf("%s: %s", shell, got)
		}
	}
}
