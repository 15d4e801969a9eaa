package cgroup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// unified stands for the only hierarchy of cgroup v2. In v1, each controller, such as "cpu", can have its own.
const unified = ""

// groups returns the directories of the process's group and of those above it, up to the mount point. It returns none
// if the hierarchy is not mounted, or if the mounted part does not contain the group.
func (p Process) groups(controller string) (dirs []string, err error) {
	memberships, err := os.ReadFile(filepath.Join(string(p), "cgroup"))
	if err != nil {
		return nil, err
	}
	mounts, err := os.ReadFile(filepath.Join(string(p), "mountinfo"))
	if err != nil {
		return nil, err
	}
	mount, within, found := locate(string(mounts), controller, ownGroup(string(memberships), controller))
	if !found {
		return nil, nil
	}
	for ; within != "."; within = filepath.Dir(within) {
		dirs = append(dirs, filepath.Join(mount, within))
	}
	return append(dirs, mount), nil
}

// ownGroup returns the path of a group from lines such as "4:cpu,cpuacct:/pods/a" and "0::/pods/a", or "".
func ownGroup(memberships, controller string) string {
	for line := range strings.Lines(memberships) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(fields) == 3 && lists(fields[1], controller) {
			return fields[2]
		}
	}
	return ""
}

// locate returns the mount point that contains a group, and the path of the group below it.
func locate(mounts, controller, group string) (mount, within string, found bool) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mounts) {
		// ID, parent, device, path that is mounted, mount point, options, "-", type, source, options of the type
		before, after, _ := strings.Cut(line, " - ")
		fields := strings.Fields(before)
		if len(fields) < 5 || !isHierarchy(strings.Fields(after), controller) {
			continue
		}
		if within, err := filepath.Rel(unescape.Replace(fields[3]), group); err == nil && filepath.IsLocal(within) {
			return unescape.Replace(fields[4]), within, true
		}
	}
	return "", "", false
}

// isHierarchy reports whether the type, the source and the options of a mount are those of a controller's hierarchy.
func isHierarchy(mount []string, controller string) bool {
	if len(mount) < 2 {
		return false
	}
	if controller == unified {
		return mount[0] == "cgroup2"
	}
	return mount[0] == "cgroup" && lists(mount[len(mount)-1], controller)
}

// lists reports whether a list with commas has an element. The empty list has the element "".
func lists(list, element string) bool { return slices.Contains(strings.Split(list, ","), element) }
