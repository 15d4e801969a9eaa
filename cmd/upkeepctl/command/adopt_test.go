package command

import (
	"bytes"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestAdoptReadsEnvironment checks that the certificates can come from the environment, as with etcdctl.
func TestAdoptReadsEnvironment(t *testing.T) {
	t.Setenv("ETCDCTL_CACERT", "no-such-authority.crt")
	var errOut bytes.Buffer
	code := Run([]string{"adopt", "--plan", "https://127.0.0.1:1"}, strings.NewReader(""), &bytes.Buffer{}, &errOut)
	if code == 0 || !strings.Contains(errOut.String(), "no-such-authority.crt") {
		t.Errorf("exit %d, %s", code, errOut.String())
	}
}

func TestAdoptionPlan(t *testing.T) {
	well := survey{members: []surveyed{
		{name: "a", url: "http://a:1", version: "3.6.1", isLeader: true, applied: 5000},
		{name: "b", url: "http://b:1", version: "3.7.3", isUpkeep: true, applied: 5000},
		{name: "c", url: "http://c:1", version: "3.6.1", applied: 4990},
	}}
	if got := well.steps(); got != `Replace these members one at a time: stop etcd, and start Upkeep on the same directory with the same flags.
 1  c, etcd 3.6.1 at http://c:1
 2  a, etcd 3.6.1 at http://a:1 (the leader)
Upkeep runs on b.
` {
		t.Errorf("steps:\n%s", got)
	}
	if got := well.warnings(); len(got) != 2 || !strings.Contains(got[0], "upgrade it to etcd 3.6.11") {
		t.Errorf("warnings: %q", got)
	}
	if got := well.obstacles(); len(got) != 0 {
		t.Errorf("unexpected problems: %q", got)
	}
	for want, change := range map[string]func(s *survey){
		"c does not answer":                     func(s *survey) { s.members[2] = surveyed{name: "c", absent: "does not answer"} },
		"c runs version 3.4.9":                  func(s *survey) { s.members[2].version = "3.4.9" },
		"c runs version 3.8.0":                  func(s *survey) { s.members[2].version = "3.8.0" },
		"c lags by 4000 log entries":            func(s *survey) { s.members[2].applied = 1000 },
		"a downgrade is enabled":                func(s *survey) { s.members[0].downgrading = true },
		"the cluster has only 2 voting members": func(s *survey) { s.members[2].isLearner = true },
		"Active Alarm(s): NOSPACE": func(s *survey) {
			s.alarms = []*etcdserverpb.AlarmMember{{Alarm: etcdserverpb.AlarmType_NOSPACE}}
		},
	} {
		s := survey{members: append([]surveyed(nil), well.members...)}
		change(&s)
		if got := s.obstacles(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("want the problem %q, got %q", want, got)
		}
	}
}
