// Command dist builds the files of a release:
//
//	go run ./packaging/dist -out bin/dist -platforms 'linux/amd64 darwin/arm64'
//
// For each platform, it creates an archive with both programs, their manual pages and completion
// scripts. For each Linux platform, it also creates a .deb and an .rpm package, and adds the
// programs to image/, the directory from which a container image is built. It also packs the
// Helm chart, the playground, and the packages for tests in testing/. The file SHA256SUMS contains
// the checksums.
//
// Builds are reproducible: the same commit produces the same bytes on any machine with the same
// version of Go, from a checkout or from an archive of the commit. All files have the time of the
// commit, belong to root, and are sorted by name.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/server"
)

func main() {
	out := flag.String("out", "bin/dist", "directory for the results, which must be empty")
	platforms := flag.String("platforms", "linux/amd64", "platforms to build for, as GOOS/GOARCH, separated by spaces")
	flag.Parse()
	if err := run(*out, strings.Fields(*platforms)); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

// release is a release that is being built.
type release struct {
	source
	version string
	out     string // directory for the results
	work    string // directory for intermediate files, with a tree for each platform
}

func run(out string, names []string) error {
	_ = os.Unsetenv("TMPDIR") // otherwise the manual would show this machine's directory as the default of a flag
	platforms, err := parsePlatforms(names)
	if err != nil {
		return err
	}
	from, err := findSource()
	if err != nil {
		return err
	}
	if err := from.checkTags(server.Version); err != nil {
		return err
	}
	if out, err = filepath.Abs(out); err != nil {
		return err
	}
	r := &release{source: from, version: server.Version, out: out, work: filepath.Join(out, "work")}
	if there, err := os.ReadDir(out); err == nil && len(there) > 0 {
		return fmt.Errorf("%s is not empty", out)
	}
	defer os.RemoveAll(r.work)
	if err := r.addPlayground(); err != nil {
		return err
	}
	for _, p := range platforms {
		if err := r.make(p); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	if err := r.addChart(); err != nil {
		return err
	}
	if err := r.kits(platforms); err != nil {
		return err
	}
	if err := os.RemoveAll(r.work); err != nil {
		return err
	}
	return writeSums(out)
}

// make builds everything for one platform.
func (r *release) make(p platform) error {
	tree := filepath.Join(r.work, fmt.Sprintf("upkeep-%s-%s", r.version, p))
	if err := r.fill(tree, p); err != nil {
		return err
	}
	if err := r.archive(tree, p); err != nil {
		return err
	}
	if err := r.kitsFor(tree, p); err != nil {
		return err
	}
	if p.system != "linux" {
		return nil
	}
	if err := r.addToImage(tree, p); err != nil {
		return err
	}
	return r.packages(tree, p)
}
