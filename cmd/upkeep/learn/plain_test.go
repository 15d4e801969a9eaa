package learn

import (
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labrun"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

func TestLabWithoutShell(t *testing.T) {
	l, err := lab.Parse("mine.md", `# Mine
members: 3
## Before
$ upkeepctl put k1 a>b && upkeepctl put k2 a;b(
$ every 1s "upkeepctl put k3 #c"
## Answer
answer: 1
else: No.
why: Yes.`)
	if err != nil {
		t.Fatal(err)
	}
	if flags := labrun.Flags(l); slices.Contains(flags, "--like=etcd") {
		t.Errorf("the members have the flags %q", flags)
	}
	found := programs{"upkeepctl": proc.Build(t, "upkeepctl")}
	c, err := startCluster(t.Context(), l, settings{basePort: basePort(t), programs: found})
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	out, err := c.Run(t.Context(), "await #c upkeepctl watch k3 --rev=1 && upkeepctl get k1 k3 && upkeepctl defrag")
	if err != nil || !strings.Contains(out, "k1\na>b\nk2\na;b(\n") || strings.Count(out, "Finished defrag") != 3 {
		t.Errorf("%s: %v", out, err)
	}
}
