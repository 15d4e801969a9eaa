package pace

import (
	"testing"
	"testing/fstest"
	"time"
)

func TestUsedIdleProcessor(t *testing.T) {
	const ms = time.Millisecond
	before := usage{at: time.Now(), thread: time.Second, process: time.Minute}
	for name, test := range map[string]struct {
		thread, process time.Duration // in a chunk of 10 ms
		processors      int
		want            bool
	}{
		"light load":              {10 * ms, 12 * ms, 2, true},
		"heavy load":              {10 * ms, 17 * ms, 2, false},
		"many processors":         {10 * ms, 70 * ms, 8, true},
		"one processor":           {10 * ms, 10 * ms, 1, false},
		"has waited for the disk": {6 * ms, 7 * ms, 2, false},
		"on a busier thread":      {time.Second, 12 * ms, 2, false},
	} {
		after := usage{before.at.Add(10 * ms), before.thread + test.thread, before.process + test.process}
		if got := after.usedIdleProcessor(before, test.processors); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
	// Members that share a process cannot tell whose time it is, and a simulation must not depend on it.
	if g := New(false); g.usage() != (usage{}) || g.usage().usedIdleProcessor(usage{}, 8) {
		t.Error("a governor without its own process looks at the processor time")
	}
}

func TestHasCPULimit(t *testing.T) {
	const v1, v2 = "5:cpuset:/\n4:cpu,cpuacct:/pods/a\n0::/\n", "0::/pods/a\n"
	for name, test := range map[string]struct {
		groups, file, limit string
		want                bool
	}{
		"no cgroups":          {"", "cpu.max", "100000 100000\n", false},
		"no limit":            {v2, "pods/a/cpu.max", "max 100000\n", false},
		"own group":           {v2, "pods/a/cpu.max", "150000 100000\n", true},
		"group above":         {v2, "pods/cpu.max", "150000 100000\n", true},
		"other group":         {v2, "pods/b/cpu.max", "150000 100000\n", false},
		"container":           {"0::/\n", "cpu.max", "50000 100000\n", true},
		"outside of its root": {"0::/../b\n", "cpu.max", "max 100000\n", false},
		"v1 without a limit":  {v1, "cpu/pods/a/cpu.cfs_quota_us", "-1\n", false},
		"v1 in a container":   {v1, "cpu/cpu.cfs_quota_us", "100000\n", true},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup":           {Data: []byte(test.groups)},
			"sys/fs/cgroup/" + test.file: {Data: []byte(test.limit)},
		}
		if got := hasCPULimit(root); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
