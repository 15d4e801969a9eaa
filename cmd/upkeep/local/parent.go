package local

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
)

// untilUnneeded calls end once, when standard input is closed or the program that uses the cluster has ended. Usually, the end of this program
// closes the input. But its children may have inherited the pipe, and keep it open.
func (o *options) untilUnneeded(end func()) {
	end = sync.OnceFunc(end)
	go func() {
		_, _ = io.Copy(io.Discard, editor.ForegroundReader(os.Stdin)) // an error also means that the parent has ended
		end()
	}()
	if parent := os.Getppid(); o.endWithParent || !o.given["end-with-parent"] && holdsInput(parent) {
		go func() {
			awaitParent(parent)
			end()
		}()
	}
}

// holdsInput reports whether a process has the other end of the standard input of this one. If not, that process is only a launcher, such as
// a shell that has started a pipeline, and the cluster must outlive it. On systems without /proc, holdsInput returns false.
func holdsInput(pid int) bool {
	input, _ := os.Readlink("/proc/self/fd/0")
	if !strings.HasPrefix(input, "pipe:") {
		return false
	}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is well-formed
	return slices.ContainsFunc(files, func(file string) bool {
		// The permissions of the link show whether the file is open for writing.
		target, _ := os.Readlink(file)
		info, err := os.Lstat(file)
		return err == nil && target == input && info.Mode()&0o200 != 0
	})
}
