package overload

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/executable"
)

// memoryGroups lists the directories in which a control group with a memory limit can be created, and the name of the
// file for the limit. The first is for cgroup v1, the second for v2.
var memoryGroups = []struct{ dir, limit string }{
	{"/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
	{"/sys/fs/cgroup", "memory.max"},
}

// newMemoryGroup creates a control group with a memory limit, and removes it when the test ends. It returns an empty
// path if the test is not allowed to create one.
func newMemoryGroup(t testing.TB, member string, limitBytes int64) (path string) {
	t.Helper()
	for _, parent := range memoryGroups {
		path, err := os.MkdirTemp(parent.dir, "upkeep-test-"+member+"-")
		if err != nil {
			continue
		}
		// Opening the file without os.O_CREATE fails if the kernel does not provide this limit.
		limit, err := os.OpenFile(filepath.Join(path, parent.limit), os.O_WRONLY, 0)
		if err == nil {
			_, err = limit.WriteString(strconv.FormatInt(limitBytes, 10))
			err = errors.Join(err, limit.Close())
		}
		if err != nil {
			_ = os.Remove(path)
			continue
		}
		t.Cleanup(func() { removeGroup(t, path) })
		return path
	}
	return ""
}

// removeGroup removes a control group. It retries, because a process remains in its group for a moment after it has
// ended.
func removeGroup(t testing.TB, path string) {
	var err error
	for range 100 {
		if err = os.Remove(path); err == nil || errors.Is(err, fs.ErrNotExist) {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Errorf("removing the control group: %v", err)
}

// limitedProgram writes a script that runs a command line with limited memory and few file descriptors. enforced
// reports whether the kernel enforces the memory limit; otherwise, the program only has GOMEMLIMIT.
func limitedProgram(t testing.TB, command []string, member string, memoryBytes int64) (script string, enforced bool) {
	t.Helper()
	text := "#!/bin/sh\n"
	group := newMemoryGroup(t, member, memoryBytes)
	if group != "" {
		text += fmt.Sprintf("echo $$ > '%s/cgroup.procs' || exit 1\n", group)
	} else {
		text += fmt.Sprintf("export GOMEMLIMIT=%d\n", memoryBytes)
	}
	text += fmt.Sprintf("ulimit -n %d || exit 1\nexec '%s' \"$@\"\n", descriptors, strings.Join(command, "' '"))
	script = filepath.Join(t.TempDir(), member)
	executable.Write(t, script, []byte(text))
	return script, group != ""
}
