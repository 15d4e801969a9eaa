package site

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// goCommand runs Go for js/wasm, and returns its standard output.
func (s *builder) goCommand(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = s.root, os.Stderr
	cmd.Env = append(cmd.Environ(), "GOOS=js", "GOARCH=wasm", "GOWASM=", "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	return out, nil
}

// leaveModuleCache copies the source into dir if it is in Go's module cache, where Go allows no overlay.
func (s *builder) leaveModuleCache(ctx context.Context, dir string) error {
	cache, err := s.goCommand(ctx, "env", "GOMODCACHE")
	if err != nil {
		return err
	}
	if below, err := filepath.Rel(strings.TrimSpace(string(cache)), s.root); err != nil || !filepath.IsLocal(below) {
		return nil
	}
	source := os.DirFS(s.root)
	s.root = filepath.Join(dir, "source")
	return os.CopyFS(s.root, source)
}

// compile returns the WebAssembly program. It uses dir for intermediate files.
func (s *builder) compile(ctx context.Context, dir string) ([]byte, error) {
	overlay, err := s.writeOverlay(ctx, dir)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "upkeep.wasm")
	_, err = s.goCommand(ctx, "build", "-o", path, "-overlay", overlay, "-race=false", "-trimpath", "-buildvcs=false",
		"-ldflags=-s -w -buildid=", "-tags=grpcnotrace,nethttpomithttp2",
		// Without inlining, the program is smaller and compiles faster. Only the runtime and the basic packages need it for their speed.
		"-gcflags=all=-l", "-gcflags=runtime=", "-gcflags=internal/...=", "-gcflags=sync/...=", "-gcflags=crypto/internal/fips140/sha256=",
		"./cmd/playground/tab")
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if program, err = countPages(program); err != nil {
		return nil, err
	}
	return joinData(exportRegisters(program)), nil
}
