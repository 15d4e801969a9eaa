package ctl

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// Scripts start upkeepctl for each request, and pay for the initializers of all its packages each time. Allocations
// stand for their time: a thousand take about 0.25 ms, and one regular expression needs 30 to 500.
const (
	initAllocationsOfAll = 11_000
	initAllocationsOfOwn = 1700
)

var initTrace = regexp.MustCompile(`(?m)^init (\S+) @.* (\d+) allocs$`)

func TestInitializersOfUpkeepctl(t *testing.T) {
	cmd := exec.Command(proc.Build(t, "upkeepctl"), "version")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	var all, own int
	var largest []string
	for _, line := range initTrace.FindAllStringSubmatch(proc.Run(t, cmd), -1) {
		n, _ := strconv.Atoi(line[2]) // digits
		all += n
		if strings.HasPrefix(line[1], "github.com/upkeep-kv/") {
			own += n
		}
		if n >= 30 {
			largest = append(largest, line[0])
		}
	}
	if own == 0 || own > initAllocationsOfOwn || all > initAllocationsOfAll {
		t.Errorf("the initializers allocate %d times (limit %d), and those of our packages %d times (limit %d); "+
			"use internal/lazyregexp or sync.OnceValue, or drop an import:\n%s",
			all, initAllocationsOfAll, own, initAllocationsOfOwn, strings.Join(largest, "\n"))
	}
}
