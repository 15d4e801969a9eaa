package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// scenario observes one behavior of a cluster.
type scenario struct {
	// row is the subject of a row in docs/compatibility.md. It is empty if Upkeep needs no option to behave like etcd. Such scenarios show
	// that --like=etcd does not do too much.
	row     string
	name    string
	observe func(*trial) string
	onEtcd  string // the observation on etcd
}

// stage is a cluster, and the scenarios that run on it, one after the other.
type stage struct {
	name      string
	flags     []string
	members   [][]string // the flags for each member, if there are several
	holds     bool       // whether the scenarios hold changes to files
	scenarios []scenario
}

// Subjects of the rows that have several scenarios.
const (
	rowDefrag    = "defragmentation"
	rowCompacted = "a watcher that was cancelled because of a compaction"
	rowCatchUp   = "a watcher that catches up on large values"
	rowToken     = "a `simple` token after a restart of the member, or on another member than before"
	rowLeader    = "requests while the leader changes"
	rowLearner   = "requests to a learner"
)

const (
	noSpace       = "ResourceExhausted: etcdserver: mvcc: database space exceeded"
	timedOut      = "Unavailable: etcdserver: request timed out"
	leaderChanged = "Unavailable: etcdserver: leader changed"
	badToken      = "Unauthenticated: etcdserver: invalid auth token"
	notForLearner = "FailedPrecondition: etcdserver: rpc not supported for learner"
)

var stages = []stage{
	{name: "defragmentation", holds: true, scenarios: []scenario{
		{rowDefrag, "range", duringDefrag((*trial).get), "waits"},
		{rowDefrag, "serializable range", duringDefrag((*trial).getLocally), "waits"},
		{rowDefrag, "transaction that only reads", duringDefrag((*trial).readInTxn), "waits"},
		{rowDefrag, "status", duringDefrag((*trial).askStatus), "waits"},
		{rowDefrag, "new watcher", duringDefrag((*trial).createWatcher), "waits"},
		{rowDefrag, "renewal", duringDefrag((*trial).renew), "waits"},
		{rowDefrag, "health check over HTTP", duringDefrag((*trial).askHealthByHTTP), "waits"},
		{"", "member list and health check of gRPC", servedDuringDefrag, "OK, OK"},
		{"", "range that outlasts it", rangeAfterDefrag, "OK"},
		{rowDefrag, "put", putDuringDefrag, "Unavailable: etcdserver: request timed out; stored: true"},
		{rowDefrag, "stalled snapshot", defragDuringSnapshot, "waits, then OK"},
	}},
	{name: "quota", holds: true, flags: append(proc.Steady(), "--quota-backend-bytes=1000000", "--backend-batch-limit=1"), scenarios: []scenario{
		{"full database", "concurrent puts", concurrentPutsAtQuota, "a stored put got " + noSpace + "; alarm: true"},
	}},
	{name: "compaction", scenarios: []scenario{
		{"speed of compactions", "1500 revisions", compactionBatches, "2 batches"},
		{"a new watcher with a revision in the past", "compaction", overtakenWatcher, "0 canceled"},
	}},
	{name: "failover", members: make([][]string, 3), scenarios: []scenario{
		{rowLeader, "put", afterLeaderLoss(putOf("k", 1), timedOut), timedOut},
		{rowLeader, "range", afterLeaderLoss((*trial).get, leaderChanged), leaderChanged},
		{"`LeaseTimeToLive` at a leader that has just been cut off", "TTL", ttlAtLoneLeader, "answers: true"},
	}},
	{name: "hashes", scenarios: []scenario{
		{"`HashKV` at the revision of one of the last ten compactions", "12 MB", hashOfCompaction, "compacted at -1"},
	}},
	{name: "watches", scenarios: []scenario{
		{rowCatchUp, "batches", catchUpInBatches, "1000 events, 0 revisions behind; 100 events, 0 revisions behind"},
		{rowCatchUp, "6 MB", catchUpOnMuch(false), "ResourceExhausted"},
		{rowCatchUp, "6 MB in fragments", catchUpOnMuch(true), "20 events, fragment; 20 events, fragment; 20 events"},
		{rowCatchUp, "slow client", slowWatcher, "ResourceExhausted"},
		{"", "history, progress and new events", pastAndPresent, "DELETE h/a after 2; progress; DELETE h/b after 3"},
		{rowCompacted, "its ID", reuseCompactedID, "mvcc: duplicate watch ID provided on the WatchStream"},
		{rowCompacted, "request to cancel it", cancelCompacted, "7 canceled; progress"},
		{rowCompacted, "progress request", progressAfterCompacted, "waits"},
		{"`Lock`, if the lease of the caller ends while it waits", "lock", lostPlace((*trial).lock), "waits, then Unknown: mutex: session is expired"},
		{"`Campaign`, if the lease of the caller ends while it waits", "campaign", lostPlace((*trial).campaign), "waits, then OK"},
		{rowLearner, "member list", onLearner((*trial).listMembers), notForLearner},
		{rowLearner, "health check", onLearner((*trial).askHealth), notForLearner},
		{rowLearner, "defragmentation", onLearner((*trial).defragment), notForLearner},
		{rowLearner, "login", onLearner((*trial).logInAsRoot), notForLearner},
		{"", "serializable range on a learner", onLearner((*trial).getLocally), "OK"},
	}},
	{name: "restarts", flags: []string{"--auto-compaction-mode=revision", "--auto-compaction-retention=5"}, scenarios: []scenario{
		{"`--auto-compaction-mode=revision`", "start", compactionAtStart, "compacted: false"},
		{"maintenance without a request", "free pages", freePagesStay, "shrinks: false"},
		{"stopping a member", "open watch", watchWhileStopping, "Unavailable; server stopped: false; open for 5 s: true"},
	}},
	{name: "periodic", flags: []string{"--auto-compaction-retention=" + retention.String()}, scenarios: []scenario{
		{"`--auto-compaction-mode=periodic`", "frequency", periodicCompactions, "at most one compaction per period"},
	}},
	{name: "users", scenarios: []scenario{
		{"a grant that lowers a permission, if another permission of the role starts at the same key", "grant", lowerPermissions, "may write: true"},
		{"an unknown `simple` token", "token from the future", tokenFromTheFuture, "waits"},
		{"the watchers of a user who is deleted, or may no longer read their keys", "deleted user", watcherOfDeletedUser, "PUT secret"},
		{"a caller of `Lock` or `Campaign` that stops waiting, with authentication enabled", "lock", abandonedLock, "key deleted: false"},
		{rowToken, "restart", tokenAfterRestart, badToken + "; after a new login: OK"},
	}},
	{name: "two", flags: []string{"--auth-token-ttl=2"}, members: [][]string{nil, {"--quota-backend-bytes=1000000"}}, scenarios: []scenario{
		{"full database", "no room on another member", noRoomElsewhere, "alarm: true"},
		{"an alarm that is disarmed while the file exceeds the quota", "write through another member", alarmAfterDisarm, "alarm"},
		{rowToken, "another member", tokenOnIdleMember, badToken},
	}},
	{name: "three", holds: true, members: make([][]string, 3), scenarios: []scenario{
		{rowDefrag, "two members at once", twoDefrags, "at once: true"},
		{rowDefrag, "events", eventsDuringDefrag, "waits, then PUT e"},
		{rowDefrag, "put that other members show", putSeenElsewhere, "waits"},
		{rowDefrag, "renewal through a follower", renewalAtBlockedLeader, "waits"},
		{rowDefrag, "lock that is released elsewhere", lockDuringDefrag, "waits, then OK"},
		{"", "other members", othersDuringDefrag, "OK"},
		{"the revision in the response to a lease renewal", "member that lags", renewalOnLaggingMember, "older than the leader's: true"},
		{"`MemberAdd` for a learner while a voter is down", "learner", learnerWhileVoterIsDown, "Unavailable: etcdserver: unhealthy cluster"},
		{"a member that restarts without a majority", "status", statusWithoutMajority, "answers: false"},
	}},
}

// TestLikeEtcd runs each scenario on etcd and on Upkeep with --like=etcd. Both must give the observation in the table. Upkeep without this
// option must give another one, or else the scenario would prove nothing.
func TestLikeEtcd(t *testing.T) {
	etcd, upkeep := proc.Peer(t, "etcd"), proc.Build(t, "upkeep")
	programs := []program{{name: "etcd", path: etcd}, {name: "like", path: upkeep, flags: []string{"--like=etcd"}}, {name: "plain", path: upkeep, plain: true}}
	for _, s := range stages {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var all sync.WaitGroup // the scenarios mostly wait, so the limit for parallel tests does not apply
			for _, p := range programs {
				all.Go(func() { t.Run(p.name, func(t *testing.T) { s.play(t, p) }) })
			}
			all.Wait()
		})
	}
}

func (s stage) play(t *testing.T, p program) {
	tr := s.start(t, p)
	for _, sc := range s.scenarios {
		if p.plain && sc.row == "" {
			continue
		}
		got := tr.run(sc)
		if (got == sc.onEtcd) == p.plain {
			t.Errorf("%s (%s): observed %q; the table has %q for etcd, and only Upkeep without --like must differ", sc.name, sc.row, got, sc.onEtcd)
		}
	}
}

// TestReproducedRows checks that the rows that docs/compatibility.md marks as reproduced are exactly those that have scenarios.
func TestReproducedRows(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(proc.Root(t), "docs", "compatibility.md"))
	if err != nil {
		t.Fatal(err)
	}
	var marked, tested []string
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|.*\| yes \|$`).FindAllSubmatch(page, -1) {
		marked = append(marked, string(row[1]))
	}
	for _, s := range stages {
		for _, sc := range s.scenarios {
			if sc.row != "" && !slices.Contains(marked, sc.row) {
				t.Errorf("the scenario %q is about the row %q, which is not marked as reproduced", sc.name, sc.row)
			}
			tested = append(tested, sc.row)
		}
	}
	for _, row := range marked {
		if !slices.Contains(tested, row) {
			t.Errorf("the row %q is marked as reproduced, but has no scenario", row)
		}
	}
}
