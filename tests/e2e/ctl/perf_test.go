package ctl

import (
	"context"
	"os/exec"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// verdict matches the output of `check perf` on stdout, with any measured values.
var verdict = regexp.MustCompile(`^(Compacting with revision \d+
Compacted with revision \d+
Defragmenting "http://\S+"
Defragmented "http://\S+"
)(?:PASS: Throughput is \d+ writes/s|FAIL: Throughput too low: \d+ writes/s)
(?:PASS: Slowest request took \d+\.\d{6}s|Slowest request took too long: \d+\.\d{6}s)
(?:PASS: Stddev is \d+\.\d{6}s|Stddev too high: \d+\.\d{6}s)
(?:FAIL: too many errors\n(?:FAIL: ERROR\(.*\) -> \d+\n)+)?(PASS|FAIL)
$`)

// TestCheckPerf runs both tools on etcd, and etcdctl on Upkeep, for a minute each.
func TestCheckPerf(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	var wait sync.WaitGroup
	defer wait.Wait()
	for _, c := range []struct {
		name, program string
		start         starter
	}{
		{"etcdctl on etcd", proc.Peer(t, "etcdctl"), startEtcd}, {"upkeepctl on etcd", upkeepctl, startEtcd},
		{"etcdctl on Upkeep", proc.Peer(t, "etcdctl"), startUpkeep}, {"upkeepctl on Upkeep", upkeepctl, startUpkeep},
	} {
		at := freeAddresses(t, 1)
		c.start(t, at)
		wait.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, c.program, "--endpoints=http://"+at.client[0], "--command-timeout=60s",
				"check", "perf", "--load=s", "--auto-compact", "--auto-defrag")
			out, err := cmd.Output()
			match := verdict.FindStringSubmatch(progress.ReplaceAllString(string(out), ""))
			if match == nil {
				t.Errorf("%s: %v, printed %q", c.name, err, out)
				return
			}
			if passed := cmd.ProcessState.ExitCode() == 0; passed != (match[2] == "PASS") || !passed && cmd.ProcessState.ExitCode() != 1 {
				t.Errorf("%s: exit %d after %s", c.name, cmd.ProcessState.ExitCode(), match[2])
			}
		})
	}
}
