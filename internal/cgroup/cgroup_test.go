package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tree writes files below a new directory. $ROOT in their content stands for this directory.
func tree(t *testing.T, files map[string]string) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, content := range files {
		path := filepath.Join(root, name)
		content = strings.ReplaceAll(content, "$ROOT", root)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestMemoryHigh(t *testing.T) {
	mounted := func(path string) string {
		return "25 1 0:22 / /proc rw - proc proc rw\n32 23 0:29 " + path + " $ROOT/my\\040groups rw,relatime shared:4 - cgroup2 cgroup2 rw\n"
	}
	for _, test := range []struct {
		name   string
		groups string // /proc/self/cgroup
		mounts string // /proc/self/mountinfo
		limits map[string]string
		want   uint64
	}{
		{name: "service", groups: "0::/system.slice/upkeep.service\n", mounts: mounted("/"), want: 500,
			limits: map[string]string{"system.slice/upkeep.service": "500\n", "system.slice": "max\n"}},
		{name: "lower limit above it", groups: "0::/system.slice/upkeep.service\n", mounts: mounted("/"), want: 300,
			limits: map[string]string{"system.slice/upkeep.service": "500\n", "system.slice": "300\n"}},
		{name: "no limit", groups: "0::/system.slice/upkeep.service\n", mounts: mounted("/"), want: NoLimit,
			limits: map[string]string{"system.slice/upkeep.service": "max\n", "other.slice": "1\n"}},
		{name: "container with its own root", groups: "0::/\n", mounts: mounted("/"), want: 400, limits: map[string]string{".": "400\n"}},
		{name: "container without its own root", groups: "0::/pods/a/b\n", mounts: mounted("/pods/a"), want: 200,
			limits: map[string]string{".": "200\n", "b": "700\n"}},
		{name: "another container's groups", groups: "0::/pods/b\n", mounts: mounted("/pods/a"), want: NoLimit, limits: map[string]string{".": "200\n"}},
		{name: "version 1", groups: "4:memory:/a\n0::/\n", want: NoLimit,
			mounts: "36 32 0:33 / $ROOT/my\\040groups rw - cgroup cgroup rw,memory\n", limits: map[string]string{"a": "5\n"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			files := map[string]string{"self/cgroup": test.groups, "self/mountinfo": test.mounts}
			for group, limit := range test.limits {
				files[filepath.Join("my groups", group, "memory.high")] = limit
			}
			if got, err := Process(filepath.Join(tree(t, files), "self")).MemoryHigh(); err != nil || got != test.want {
				t.Errorf("%d, %v; want %d", got, err, test.want)
			}
		})
	}
	broken := tree(t, map[string]string{
		"self/cgroup": "0::/a/b\n", "self/mountinfo": mounted("/"), "my groups/a/memory.high": "7\n", "my groups/a/b/memory.high": "broken\n",
	})
	if got, err := Process(filepath.Join(broken, "self")).MemoryHigh(); err == nil || got != 7 {
		t.Errorf("with an invalid limit: %d, %v; want 7 and an error", got, err)
	}
	if _, err := Process(t.TempDir()).MemoryHigh(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without /proc: %v", err)
	}
}

func TestHasCPULimit(t *testing.T) {
	const v1, v2 = "5:cpuset:/\n4:cpu,cpuacct:/pods/a\n0::/\n", "0::/pods/a\n"
	for name, test := range map[string]struct {
		groups, mounted, file, limit string
		want                         bool
	}{
		"no cgroups":          {"", "/", "v2/cpu.max", "100000 100000\n", false},
		"no limit":            {v2, "/", "v2/pods/a/cpu.max", "max 100000\n", false},
		"own group":           {v2, "/", "v2/pods/a/cpu.max", "150000 100000\n", true},
		"group above":         {v2, "/", "v2/pods/cpu.max", "150000 100000\n", true},
		"other group":         {v2, "/", "v2/pods/b/cpu.max", "150000 100000\n", false},
		"container":           {"0::/\n", "/", "v2/cpu.max", "50000 100000\n", true},
		"outside of its root": {"0::/../b\n", "/", "v2/cpu.max", "max 100000\n", false},
		"v1 without a limit":  {v1, "/", "cpu/pods/a/cpu.cfs_quota_us", "-1\n", false},
		"v1 with a limit":     {v1, "/", "cpu/pods/a/cpu.cfs_quota_us", "100000\n", true},
		"v1 in a container":   {v1, "/pods/a", "cpu/cpu.cfs_quota_us", "100000\n", true},
	} {
		root := tree(t, map[string]string{
			"self/cgroup": test.groups,
			"self/mountinfo": "30 23 0:27 / $ROOT/cpuset rw - cgroup cgroup rw,cpuset\n" +
				"31 23 0:28 " + test.mounted + " $ROOT/cpu rw - cgroup cgroup rw,cpu,cpuacct\n" +
				"32 23 0:29 " + test.mounted + " $ROOT/v2 rw - cgroup2 cgroup2 rw\n",
			test.file: test.limit,
		})
		if got := Process(filepath.Join(root, "self")).HasCPULimit(); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
	if Process(t.TempDir()).HasCPULimit() {
		t.Error("found a limit without /proc")
	}
}
