package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// goCommand runs Go for js/wasm, and returns its standard output.
func goCommand(args ...string) ([]byte, error) {
	cmd := exec.Command("go", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "GOWASM=", "CGO_ENABLED=0"), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	return out, nil
}

// compile returns the WebAssembly program.
func compile() ([]byte, error) {
	dir, err := os.MkdirTemp("", "upkeep-playground-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	overlay, err := writeOverlay(dir)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "upkeep.wasm")
	_, err = goCommand("build", "-o", path, "-overlay", overlay, "-race=false", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -buildid=",
		"-tags=grpcnotrace,nethttpomithttp2",
		// Without inlining, the program is smaller and compiles faster. Only the runtime and the basic packages need it for their speed.
		"-gcflags=all=-l", "-gcflags=runtime=", "-gcflags=internal/...=", "-gcflags=sync/...=", "-gcflags=crypto/internal/fips140/sha256=",
		"./cmd/internal/playground/tab")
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
