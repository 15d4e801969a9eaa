package replay

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Program is the test program of the simulation, built with the changed runtime.
type Program struct {
	dir string
}

const (
	module            = "github.com/upkeep-kv/upkeep"
	simulationPackage = module + "/tests/simulation"
)

// Build builds the program. It must be called in the source tree. replaced may name further files that take the place of source files. The caller
// must close the program.
func Build(replaced map[string]string) (p *Program, err error) {
	dir, err := os.MkdirTemp("", "upkeep-replay-")
	if err != nil {
		return nil, err
	}
	p = &Program{dir: dir}
	if err := p.build(replaced); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *Program) build(replaced map[string]string) error {
	goroot, dir, err := directories()
	if err != nil {
		return err
	}
	all, err := writeOverlay(goroot, dir)
	if err != nil {
		return err
	}
	maps.Copy(all, replaced)
	if err := replaceLocks(all, p.dir); err != nil {
		return err
	}
	list, err := json.Marshal(map[string]any{"Replace": all})
	if err != nil {
		return err
	}
	overlay := filepath.Join(p.dir, "overlay.json")
	if err := os.WriteFile(overlay, list, 0o600); err != nil {
		return err
	}
	args := append([]string{"test", "-c", "-vet=off", "-race=false", "-ldflags=-s -w", "-overlay", overlay, "-o", p.path()}, overlayFlags(dir)...)
	build := exec.Command(filepath.Join(goroot, "bin", "go"), append(args, simulationPackage)...)
	build.Env = append(os.Environ(), "GOROOT="+goroot, "GOTOOLCHAIN=local")
	out, err := build.CombinedOutput()
	switch {
	case err == nil:
		return nil
	case strings.Contains(string(out), "# runtime\n"), strings.Contains(string(out), "# internal/runtime/maps\n"):
		return misfit(goroot, "\n"+string(out))
	}
	return fmt.Errorf("building the simulation: %w\n%s", err, out)
}

// directories returns the directory of Go, and one for the edited files. The second one is in Go's build cache, and stays the same as long as Go and
// the edits do, because Go compiles the runtime again if it changes.
//
// If Go has downloaded itself into the module cache, where it allows no overlay, goroot is a link to it.
func directories() (goroot, edited string, err error) {
	out, err := exec.Command("go", "env", "-json", "GOROOT", "GOVERSION", "GOMODCACHE", "GOCACHE").Output()
	if err != nil {
		return "", "", fmt.Errorf("go env: %w", err)
	}
	var env struct{ GOROOT, GOMODCACHE, GOCACHE string }
	if err := json.Unmarshal(out, &env); err != nil {
		return "", "", fmt.Errorf("go env: %w", err)
	}
	key := sha256.Sum256(fmt.Append(out, edits, additions))
	edited = filepath.Join(env.GOCACHE, fmt.Sprintf("upkeep-replay-%x", key[:8]))
	if err := os.MkdirAll(edited, 0o750); err != nil || !strings.HasPrefix(env.GOROOT, env.GOMODCACHE+string(filepath.Separator)) {
		return env.GOROOT, edited, err
	}
	link := filepath.Join(edited, "go")
	if err := os.Symlink(env.GOROOT, link); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", "", err
	}
	return link, edited, nil
}

func (p *Program) path() string { return filepath.Join(p.dir, "simulation.exe") }

// Close deletes the program.
func (p *Program) Close() error { return os.RemoveAll(p.dir) }
