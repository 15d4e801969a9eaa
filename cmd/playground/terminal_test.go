package playground

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/course/labrun"
)

// user types into a tab, which runs without a browser.
type user struct {
	*Tab
	t *testing.T
}

func openTab(t *testing.T, lesson string) user {
	dir := t.TempDir()
	t.Chdir(dir)
	u := user{&Tab{Dir: dir, Root: dir}, t}
	if err := u.start(t.Context(), lesson, io.Discard); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.cluster.Close() })
	u.types("export ETCDCTL_COMMAND_TIMEOUT=1m ETCDCTL_DIAL_TIMEOUT=1m", "")
	return u
}

// screen collects output, and answers each request for input.
type screen struct {
	user
	text    string
	answers []string
}

func (s *screen) Write(p []byte) (int, error) {
	if !strings.HasPrefix(string(p), "\x1b_") {
		s.text += string(p)
		return len(p), nil
	}
	answer := "" // Ctrl-D
	if len(s.answers) > 0 {
		answer, s.answers = s.answers[0]+"\n", s.answers[1:]
	}
	return len(p), s.input(context.Background(), "7 "+answer, io.Discard)
}

func (u user) types(script, want string, answers ...string) string {
	u.t.Helper()
	out := &screen{user: u, answers: answers}
	if err := u.terminal(u.t.Context(), "7 "+script, out); err != nil || !strings.Contains(out.text, want) {
		u.t.Fatalf("%s\nhas printed %q, without %q: %v", script, out.text, want, err)
	}
	return out.text
}

func TestPrograms(t *testing.T) {
	u := openTab(t, "")
	u.types("etcdctl defrag | wc -l; etcdctl defrag --endpoints $ENDPOINTS | wc -l", "1\n3\n")
	u.types("ETCDCTL_API=3 etcdctl --cacert=ca.crt --key k --endpoints=https://localhost:${url2##*:} put a 1", "http.\nOK")
	u.types("etcdctl txn -i", "SUCCESS", `value("a") = "1"`, "", "put a 2\n\n")
	u.types("for key in a; do", "a\n2\n", "etcdctl get $key; done")
	u.types("await 2 etcdctl watch a --rev=2 && echo seen", "2\nseen")
	u.types("await 3 etcdctl get a || echo missed", "missed")
	u.types(`etcdctl lock door -- sh -c 'echo ${ETCD_LOCK_KEY%/*}; exit 3'; echo $?`, "door\n3\n")
	if out := u.types("etcdctl user add ann", "created", "sesame", "sesame"); strings.Contains(out, "sesame") {
		t.Errorf("the password is shown: %s", out)
	}
	u.types("stop 1; ETCDCTL_COMMAND_TIMEOUT=10ms etcdctl get a", "which is down")
}

// TestGuideDefragmentsOneMember pastes a recovery that is written for a single member.
func TestGuideDefragmentsOneMember(t *testing.T) {
	u := openTab(t, "")
	u.types("fill; etcd --quota-backend-bytes=6000000", "database space exceeded") // so that all files are too large
	out := u.types("Remove the cluster's old data:\n$ etcdctl compaction $rev --physical\ncompacted revision 1516\n"+
		"$ wait 1s\n$ etcdctl defrag\n$ etcdctl alarm disarm", "defrag --cluster")
	if strings.Contains(out, "unknown command") || strings.Contains(out, "recover") {
		t.Errorf("the guide has printed\n%s", out)
	}
}

func TestDiffAndUndo(t *testing.T) {
	u := openTab(t, "")
	u.types("put k v; snapshot save s.db; del k; diff s.db; echo $?", "deleted k\n  - v\n1\n")
	u.types("undo $rev && diff 2 && echo equal", "Restored 1 key. The undo is revision 4.\nequal")
}

func TestOtherFlagsAndDirectories(t *testing.T) {
	u := openTab(t, "")
	const quotas = "; etcdctl endpoint status --endpoints=$ENDPOINTS -w json | jq -c 'map(.Status.dbSizeQuota / 1e6)'"
	u.types("etcd --quota-backend-bytes=20000000; etcd --name m2 --quota-backend-bytes 30000000"+quotas, "[20,30,20]")
	u.types("etcd --no-such-flag", "not defined")
	u.types("etcd --listen-client-urls=$url2", "cannot be changed")
	u.types("etcd --data-dir=$dir2", "each member needs its own")
	u.types("start 1 --data-dir=unused; restart 1; test -e unused || echo undone", "undone")

	u.types("etcdctl put k old; etcdctl snapshot save s.db; etcdctl put k new; first=$dir1", "saved")
	u.types("etcdutl snapshot restore s.db --data-dir restored; etcd --data-dir restored", "m1 serves clients")
	u.types("restart 1; etcdctl get k; echo $dir1", "old\nrestored\n")
	u.types("stop 1; start 1 --data-dir=$first --force-new-cluster; etcdctl get k", "k\nnew\n")
}

func TestLabsBehaveLikeEtcd(t *testing.T) {
	openTab(t, "lab/1").types("defrag 1 1s > /dev/null && echo blocked", "blocked")
}

func TestOutputIsLimited(t *testing.T) {
	u := openTab(t, "")
	for _, script := range []string{"while :; do cat /dev/zero; done", "retry 60 head -c 5000000 /dev/zero | wc -c"} {
		var out strings.Builder
		err := u.terminal(t.Context(), "7 "+script, &out)
		if err != nil || out.Len() > labrun.MostOutput+100 || !strings.Contains(out.String(), "4 MiB of output") {
			t.Errorf("%s has printed %d bytes: %v", script, out.Len(), err)
		}
	}
	printed, err := u.runner.Run(t.Context(), "head -c 5016384 /dev/zero")
	if err != nil || !strings.HasSuffix(printed, "and 5000000 more bytes\n") {
		t.Errorf("%q: %v", strings.Trim(printed, "\x00"), err)
	}
}
