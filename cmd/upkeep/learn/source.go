package learn

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/upkeep-kv/upkeep/course/etcdsource"
	"github.com/upkeep-kv/upkeep/course/etcdsource/gosource"
	"github.com/upkeep-kv/upkeep/course/lab"
)

// checkout returns the directory with the source of Upkeep that contains the working directory or this program, or from
// which `go install` has built this program. It returns "" if there is none.
func checkout() string {
	work, _ := os.Getwd() // "" on an error
	self, _ := os.Executable()
	_, compiled, _, _ := runtime.Caller(0) // a relative path after -trimpath
	for _, dir := range []string{work, filepath.Dir(self), filepath.Dir(compiled)} {
		for ; filepath.IsAbs(dir) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			content, err := os.ReadFile(filepath.Join(dir, "go.mod"))
			if err == nil && strings.HasPrefix(string(content), "module github.com/upkeep-kv/upkeep\n") {
				return dir
			}
		}
	}
	return ""
}

// sourceOf returns the text of the function that a lab names. It finds those of Upkeep if this program runs in a checkout, and those of etcd
// if their module is in Go's cache. It never uses the network.
func sourceOf(f lab.File) string {
	if f.Etcd {
		if file, known := etcdsource.Find(f.Path); known && gosource.IsDownloaded(file) {
			return gosource.Find(gosource.Cached(file), f.Func).Text
		}
	} else if root := checkout(); root != "" {
		return gosource.Find(filepath.Join(root, f.Path), f.Func).Text
	}
	return ""
}

// missingModule returns the module that must be downloaded to show a function, or "".
func missingModule(f lab.FileState) string {
	if file, known := etcdsource.Find(f.Path); f.Etcd && f.Func != "" && known && !gosource.IsDownloaded(file) {
		return file.Module()
	}
	return ""
}
