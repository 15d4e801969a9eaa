package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
	"github.com/upkeep-kv/upkeep/tests/support/unchanged"
)

// likeScripts matches the scripts for --like=etcd. The comment above each line that differs names a row of
// docs/compatibility.md or differences.md, as in "Row: defragmentation". The other lines show that the option does not
// do too much.
const likeScripts = "testdata/like/*"

// TestLikeEtcd plays each script on etcd and on Upkeep with --like=etcd. Both must have the outputs of etcd. Where a
// line differs, Upkeep without this option must have another one, or else the line would prove nothing.
func TestLikeEtcd(t *testing.T) {
	etcd, upkeep := proc.Peer(t, "etcd"), proc.Build(t, "upkeep")
	flags := []string{"--unsafe-no-fsync", "--bcrypt-cost=4"}
	upkeepFlags := append(slices.Clone(flags), "--upkeep-settle=0s")
	stages := map[string]scenario.Stage{
		"etcd":  {Etcd: etcd, Flags: flags},
		"like":  {Upkeep: upkeep, Flags: upkeepFlags, Like: true},
		"plain": {Upkeep: upkeep, Flags: upkeepFlags},
	}
	scenario.Each(t, likeScripts, func(t *testing.T, path string) {
		var all sync.WaitGroup // the scripts mostly wait, so the limit for parallel tests does not apply
		for name, stage := range stages {
			all.Go(func() { t.Run(name, func(t *testing.T) { playLike(t, path, stage) }) })
			if scenario.Rewriting() { // all stages write the same file
				all.Wait()
			}
		}
		all.Wait()
	})
}

func playLike(t *testing.T, path string, stage scenario.Stage) {
	if stage.Etcd != "" && !scenario.Rewriting() {
		unchanged.SkipOnEtcd(t, path)
	}
	stage.Probes = map[string]scenario.Probe{
		"burst": burst, "outlast": outlast, "compactions": compactions(time.Now()), "space": space,
	}
	holdsChange := func(step scenario.Step) bool { return strings.Contains(step.Line, " hold ") }
	if slices.ContainsFunc(readScript(t, path), holdsChange) {
		interceptChanges(t, &stage)
	}
	scenario.Test(t, path, stage)
}

func readScript(t *testing.T, path string) scenario.Script {
	t.Helper()
	script, err := scenario.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	return script
}

// TestReproducedRows checks that the rows that docs/compatibility.md and differences.md mark as reproduced are exactly
// those that the scripts name.
func TestReproducedRows(t *testing.T) {
	var marked, tested []string
	for _, path := range []string{filepath.Join(proc.Root(t), "docs", "compatibility.md"), "differences.md"} {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|.*\| yes \|$`).FindAllSubmatch(page, -1) {
			marked = append(marked, string(row[1]))
		}
	}
	paths, _ := filepath.Glob(likeScripts) // the pattern is valid
	for _, path := range paths {
		for _, step := range readScript(t, path) {
			if !step.Differs() {
				continue
			}
			row := strings.TrimPrefix(step.Reason(), "Row: ")
			if !slices.Contains(marked, row) {
				t.Errorf("%s:%d is about the row %q, which is not marked as reproduced", path, step.Number, row)
			}
			tested = append(tested, row)
		}
	}
	for _, row := range marked {
		if !slices.Contains(tested, row) {
			t.Errorf("the row %q is marked as reproduced, but no script names it", row)
		}
	}
}
