package pace

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// hasCPULimit reports whether a cgroup of Linux limits the processor time of the process, as in a container. Work on an
// idle processor then counts for the limit, too, and the kernel stops the whole process when it is reached. GOMAXPROCS
// does not show all limits, because Go rounds them up, and to at least 2. root is the root of the file system.
func hasCPULimit(root fs.FS) bool {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems do not have this file
	for line := range strings.Lines(string(groups)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		mount, file, unlimited := "sys/fs/cgroup", "cpu.max", "max"
		if slices.Contains(strings.Split(controllers, ","), "cpu") { // cgroup v1
			mount, file, unlimited = "sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "-1"
		} else if controllers != "" {
			continue
		}
		// The limits of the groups above apply, too. In a container, its own group may be the one at the mount point.
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			limit, err := fs.ReadFile(root, path.Join(mount, group, file))
			if err == nil && !strings.HasPrefix(string(limit), unlimited) {
				return true
			}
			if group == "/" {
				break
			}
		}
	}
	return false
}
