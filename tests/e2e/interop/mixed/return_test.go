package mixed

import (
	"regexp"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestReturnFromOwnLog changes all members from etcd to Upkeep and back. Once no member runs etcd, the log gets entries
// that etcd does not understand. After a restart with --plain-log, it must become plain again, so that etcd can take
// over.
func TestReturnFromOwnLog(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	// Only the end of a member's output is kept. Warnings about slow requests must not push out the messages that this test expects.
	c := proc.Start(t, etcd, 3, "--strict-reconfig-check=false", "--warning-unary-request-duration=1m")
	w := startWriter(t, c)
	for _, m := range c.Members {
		change(m, upkeep)
		w.check(m.Name + " is Upkeep's")
	}
	for _, m := range c.Members {
		waitOutput(t, m, "the log may contain entries that etcd does not understand")
	}
	shareEntries(t, c)
	first := c.Members[0]
	first.Stop()
	first.Append("--plain-log")
	first.Restart()
	for _, m := range c.Members {
		// A member may also have logged the second message earlier, while another one still ran etcd.
		m.WaitOutput("(?s)the log may contain entries that etcd does not understand.*etcd can be started on this directory")
	}
	w.check("the log is plain")
	for _, m := range c.Members {
		m.Stop()
		m.Replace(etcd, m.DataDir)
		m.Drop("--plain-log")
		m.Restart()
		w.check(m.Name + " is etcd's again")
	}
}

// waitOutput waits until a member has logged a text.
func waitOutput(t *testing.T, m *proc.Member, text string) {
	t.Helper()
	if !*onlyEtcds {
		m.WaitOutput(regexp.QuoteMeta(text))
	}
}

// TestEtcdJoinsOwnLog adds a member of etcd to an Upkeep cluster whose log has entries that etcd does not understand.
// The new member must get a state transfer instead.
func TestEtcdJoinsOwnLog(t *testing.T) {
	needsUpkeep(t)
	t.Parallel()
	etcd, upkeep := proc.Peer(t, "etcd"), ourProgram(t, "etcd")
	c := proc.Start(t, upkeep, 3, "--strict-reconfig-check=false")
	w := startWriter(t, c)
	shareEntries(t, c)
	theirs := join(t, c, etcd, "theirs", false)
	w.check("etcd has joined")
	shareEntries(t, c)
	c.MoveLeader(c.Client(), theirs)
	w.check("etcd leads")
}
