package proc

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestBuildInAnotherModule(t *testing.T) {
	source, dir, cache := Root(t), t.TempDir(), t.TempDir()
	for _, name := range []string{"go.mod", "go.sum", "LICENSE"} {
		Run(t, exec.Command("cp", filepath.Join(source, name), dir))
	}
	t.Setenv("GOCACHE", strings.TrimSpace(Run(t, exec.Command("go", "env", "GOCACHE"))))
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("UPKEEP_TEST_OVERLAY", "")
	t.Chdir(dir)
	Run(t, exec.Command("go", "mod", "edit", "-module=example.com/app", "-require="+module+"@v0.0.0",
		"-replace="+module+"="+source))
	if path, err := build("gate", "./tests/proc/gate"); err != nil || !strings.HasPrefix(path, cache) {
		t.Errorf("%s, %v", path, err)
	}
}
