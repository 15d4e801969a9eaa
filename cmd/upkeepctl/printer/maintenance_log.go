package printer

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

// PlainLog prints the response to a request for a plain log, which contains only entries that etcd understands. If
// wanted is false, the request was withdrawn.
func (m *Maintenance) PlainLog(r *upkeeppb.SetPlainLogResponse, wanted bool) error {
	if done, err := m.asJSON(r); done {
		return err
	}
	switch {
	case !r.Log.GetPlain():
		fmt.Fprintln(m.out, "The log may have entries that etcd does not know.")
	case !wanted:
		fmt.Fprintf(m.out, "The log stays plain: %s.\n", plainLogReasons(r.Log))
	case len(r.NotReady) == 0:
		fmt.Fprintln(m.out, "The log is plain: etcd can be started on the directory of any member.")
		for _, need := range r.EtcdNeeds {
			fmt.Fprintf(m.out, "etcd needs %s.\n", need)
		}
	default:
		fmt.Fprintln(m.out, "The log is becoming plain. Do not start etcd on the directories of these members yet:")
		for _, member := range r.NotReady {
			fmt.Fprintf(m.out, "  %s %s\n", cmp.Or(member.Name, m.name(member.Member)),
				m.connection.Complete(member.Reason))
		}
		fmt.Fprintln(m.out, "To wait for them, run the same command again.")
	}
	if r.FlagsForPolicy != "" {
		fmt.Fprintln(m.out, "etcd ignores the maintenance policy. Give it these flags, but keep a larger quota:")
		fmt.Fprintln(m.out, " ", r.FlagsForPolicy)
	}
	return nil
}

// logText returns the text about the log in the output of Status, or "" if the log has never been plain.
func logText(log *upkeeppb.Log) string {
	since := ""
	if log.GetSince() != 0 {
		since = " since " + at(log.Since)
	}
	switch {
	case log.GetPlain():
		return "has only what etcd can apply" + since + ": " + plainLogReasons(log)
	case since != "":
		return "may have entries that etcd does not know" + since
	}
	return ""
}

// plainLogReasons lists the reasons why the log is plain.
func plainLogReasons(log *upkeeppb.Log) string {
	var reasons []string
	for _, r := range log.GetReasons() {
		name := cmp.Or(r.Name, fmt.Sprintf("%x", r.Member))
		switch r.Source {
		case "etcd":
			reasons = append(reasons, name+" runs etcd")
		case "flag":
			reasons = append(reasons, name+" has --plain-log")
		case "downgrade":
			reasons = append(reasons, "a downgrade is enabled")
		case "command":
			reasons = append(reasons, "requested with `maintenance plain-log on`")
		}
	}
	return strings.Join(reasons, ", ")
}
