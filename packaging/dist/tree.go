package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/commandline"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/packaging/manual"
)

// fill creates the tree of a platform, which is the content of its archive:
//
//	upkeep upkeepctl       the programs
//	man/                   a manual page for each program
//	completion/            scripts for bash, fish, zsh and PowerShell
//	monitoring/            alerts for Prometheus and a dashboard for Grafana
//	playground/            the course for browsers, which `upkeep learn --browser` serves
//	service/               Linux only: a systemd unit, its configuration, and a static pod for Kubernetes
//	LICENSE README.md
func (r *release) fill(tree string, p platform) error {
	for _, name := range []string{"upkeep", "upkeepctl"} {
		if err := r.build(name, filepath.Join(tree, p.program(name)), p); err != nil {
			return err
		}
	}
	texts, err := r.texts()
	if err != nil {
		return err
	}
	copies := []string{"LICENSE", "README.md", "monitoring/alerts.yaml", "monitoring/dashboard.json"}
	if p.system == "linux" {
		copies = append(copies, "service/upkeep.service", "service/upkeep.yaml", "service/static-pod.yaml")
	}
	for _, name := range copies {
		from := filepath.Join(r.root, name)
		switch filepath.Dir(name) {
		case "monitoring":
			from = filepath.Join(r.root, "packaging", "kubernetes", "upkeep", name)
		case "service":
			from = filepath.Join(r.root, "packaging", name)
		}
		if texts[name], err = os.ReadFile(from); err != nil {
			return err
		}
	}
	texts["README.md"] = linkToRepository(texts["README.md"], r.version)
	for name, text := range texts {
		if err := write(filepath.Join(tree, name), text, 0o644); err != nil {
			return err
		}
	}
	if err := os.CopyFS(filepath.Join(tree, "playground"), os.DirFS(r.playground())); err != nil {
		return err
	}
	return r.dateAll(tree)
}

var (
	pictureOfManual = regexp.MustCompile(`\]\((docs/[^)]+\.(?:png|svg))\)`)
	fileOfSource    = regexp.MustCompile(`\]\(((?:[a-z]+/|[A-Z]+\.md)[^)]*)\)`)
)

// linkToRepository points the links of the README to this version in the repository, because the archives contain
// neither the manual nor the code.
func linkToRepository(readme []byte, version string) []byte {
	const repository = "https://github.com/upkeep-kv/upkeep/"
	readme = pictureOfManual.ReplaceAll(readme, []byte("]("+repository+"raw/v"+version+"/$1)"))
	return fileOfSource.ReplaceAll(readme, []byte("]("+repository+"blob/v"+version+"/$1)"))
}

// buildTags has the tags of the programs. Only a member can show gRPC's traces. Their pages use text/template, for
// which the linker keeps every exported method: without them, upkeepctl is a quarter smaller, and starts sooner.
var buildTags = map[string]string{"upkeepctl": "grpcnotrace"}

// build compiles one of the programs. It is linked statically, so that it runs in an empty
// container image and with any C library.
func (r *release) build(name, to string, p platform) error {
	overlay, err := r.stamp()
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -buildid=",
		"-tags="+buildTags[name], "-overlay", overlay, "-o", to, "./cmd/"+name)
	cmd.Dir = r.root
	cmd.Env = append(os.Environ(), "GOOS="+p.system, "GOARCH="+p.processor, "CGO_ENABLED=0", "GOARM=7", "GOAMD64=v1", "GO386=sse2", "GOARM64=v8.0")
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd.Run()
}

// texts returns the files that are generated from the definitions of the commands.
func (r *release) texts() (map[string][]byte, error) {
	texts := map[string][]byte{}
	heading := manual.Heading{Version: r.version, Date: r.at}
	for _, program := range []*cobra.Command{commandline.Root(), command.Root()} {
		var page bytes.Buffer
		packed, err := gzip.NewWriterLevel(&page, gzip.BestCompression)
		if err != nil {
			return nil, err
		}
		if err := manual.Write(packed, program, heading); err != nil {
			return nil, err
		}
		if err := packed.Close(); err != nil {
			return nil, err
		}
		texts["man/"+program.Name()+".1.gz"] = page.Bytes()
	}
	for shell, form := range map[string]string{"bash": "%s.bash", "fish": "%s.fish", "zsh": "_%s", "powershell": "%s.ps1"} {
		for name, complete := range map[string]func([]string, io.Writer, io.Writer) int{
			"upkeep":    commandline.Complete,
			"upkeepctl": func(args []string, out, errOut io.Writer) int { return command.Run(args, nil, out, errOut) },
		} {
			var script bytes.Buffer
			if code := complete([]string{"completion", shell}, &script, os.Stderr); code != 0 {
				return nil, fmt.Errorf("%s completion %s ended with %d", name, shell, code)
			}
			texts["completion/"+fmt.Sprintf(form, name)] = script.Bytes()
		}
	}
	return texts, nil
}

// dateAll sets the time of all files and directories below dir to that of the commit, and their
// permissions to values that do not depend on the umask.
func (r *release) dateAll(dir string) error {
	return filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		mode := os.FileMode(0o644)
		if d.IsDir() || info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		if err := os.Chmod(path, mode); err != nil {
			return err
		}
		return os.Chtimes(path, r.at, r.at)
	})
}

// write writes a file and creates its directory if necessary.
func write(path string, text []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, text, mode)
}
