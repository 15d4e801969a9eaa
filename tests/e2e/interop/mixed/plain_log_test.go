package mixed

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestPlainLogByCommand makes the log of a running cluster plain with one command, so that etcd can start with every
// member's directory. Another command ends this state.
func TestPlainLogByCommand(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), proc.Build(t, "upkeep")
	c := proc.Start(t, upkeep, 3, "--strict-reconfig-check=false")
	w := startWriter(t, c)
	maintenance := maintainer(t)

	maintenance(c.Members[2], "plain-log on", "etcd can be started on the directory of any member")
	maintenance(c.Members[1], "status", "has only what etcd can apply since", "requested with `maintenance plain-log on`")
	theirs := c.Members[0]
	change(theirs, etcd)
	w.check("m0 is etcd's")
	maintenance(c.Members[1], "plain-log off", "The log stays plain: m0 runs etcd")
	maintenance(c.Members[1], "plain-log on")
	maintenance(c.Members[2], "status", "m0 runs etcd, requested with")
	change(theirs, upkeep)
	w.check("m0 is Upkeep's again")
	maintenance(theirs, "status", "has only what etcd can apply since")
	maintenance(c.Members[0], "plain-log off", "may have entries that etcd does not know")
	wait.Until(t, "the event", func() bool { return strings.Contains(maintenance(c.Members[1], "history"), "log own") })
	maintenance(c.Members[1], "status", "may have entries that etcd does not know since")
	w.check("at the end")
}

// maintainer returns a function that runs a command of `upkeepctl maintenance` on a member, and checks that the output
// contains the given texts.
func maintainer(t *testing.T) func(on *proc.Member, command string, want ...string) string {
	ctl := proc.Build(t, "upkeepctl")
	return func(on *proc.Member, command string, want ...string) string {
		t.Helper()
		args := append([]string{"--endpoints", on.ClientURL, "maintenance"}, strings.Fields(command)...)
		out := proc.Run(t, exec.Command(ctl, args...))
		said := strings.Join(strings.Fields(out), " ") // without line breaks
		for _, text := range want {
			if !strings.Contains(said, text) {
				t.Errorf("the output of %s lacks %q:\n%s", command, text, out)
			}
		}
		return said
	}
}
