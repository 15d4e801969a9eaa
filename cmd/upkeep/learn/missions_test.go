package learn

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// attempt is what a learner does in a mission. goals has the resulting mark of each goal in lab.GoalList, with "-"
// for a space.
type attempt struct{ goals, script string }

const (
	forget   = "etcdctl compact $rev --physical; "
	shrink   = forget + "etcdctl defrag --cluster; etcdctl alarm disarm"
	clearAll = "etcdctl del '' --prefix; etcdctl put other 1; "
	restore  = "etcdutl snapshot restore nightly.db --data-dir=new; etcd --data-dir=new"

	restoreInPlace = "stop 1; wipe 1; etcdutl snapshot restore nightly.db --data-dir=$dir1; start 1; "
	patiently      = "export ETCDCTL_COMMAND_TIMEOUT=1m ETCDCTL_DIAL_TIMEOUT=1m; "
)

// attempts has wrong attempts for each mission, and solutions that differ from the documented one.
var attempts = map[string][]attempt{
	"damaged": {
		{"-xx", "etcdctl alarm disarm"},
		{"xx!", "etcdctl alarm disarm; " + clearAll + forget},
		{"xxx", "remove 2; add; etcdctl alarm disarm"},
	},
	"full": {
		{"xx!", "etcdctl del '' --prefix; " + shrink},
		{"x-x", forget + "etcdctl defrag --endpoints=$url1,$url2; etcd --name m3 --quota-backend-bytes=20000000; disarm"},
		{"xxx", "etcd --quota-backend-bytes=50000000; etcdctl alarm disarm"},
	},
	"lagging": {
		{"--", "add; stop 3"},
		{"x-", "remove 3"},
		{"xx", "add learner; retry 60 promote 4; remove 3"},
	},
	"locked": {
		{"-x", "etcdctl del locks/invoices"},
		{"-!", clearAll + forget},
		{"-x", "for key in locks/invoices mail/sender workers/1; do etcdctl del $key; done"},
		{"xx", "for id in $(etcdctl lease list | grep -v found); do etcdctl lease revoke $id; done"},
	},
	"majority": {
		{"-x", "ETCDCTL_COMMAND_TIMEOUT=1s etcdctl member remove $id2"},
		{"-!", "stop 1; wipe 1"},
		{"xx", "stop 1; etcdutl snapshot restore $dir1/member/snap/db --skip-hash-check --data-dir=new; " +
			"start 1 --data-dir=new --force-new-cluster"},
	},
	"oversized": {
		{"-x", forget + "etcdctl defrag --endpoints=$url1,$url2; stop 3"},
		{"x!", clearAll + shrink},
		{"xx", forget + "defrag 3; defrag 2; defrag 1"},
	},
	"overwritten": {
		{"-x", "etcdctl put shop/database db-1.example:5432"},
		{"!x", forget},
		{"xx", `printf '\nput shop/database db-7.example:6432\n\n\n' | etcdctl txn`},
	},
	"restore": {
		{"-xx", restore + "; etcdctl snapshot save today.db"},
		{"x!x", "etcdctl snapshot save nightly.db; cp nightly.db today.db"},
		{"xx-", "etcdctl snapshot save today.db; " + restoreInPlace},
		{"xxx", "etcdctl snapshot save today.db; " + restore},
	},
	"returning": {
		{"x-x", "etcd --quota-backend-bytes=50000000; etcdctl alarm disarm"},
		{"xx!", "etcdctl del '' --prefix; " + shrink},
		{"xxx", "etcdctl del traces/a --prefix; etcdctl del traces/b --prefix; compact; defrag; disarm"},
	},
	"stuck": {
		{"x-", "etcdctl put packing/next 16"},
		{"x!", "etcdctl del orders/ --prefix; etcdctl del packing/next; " + forget},
		{"xx", "etcdctl put packing/next $rev; write 20 orders/# 100B"},
	},
	"wiped": {
		{"-x", "remove 3"},
		{"x!", clearAll + forget + "remove 3; add"},
		{"xx", "retry 60 etcdctl member remove $id3; wipe 3; retry 60 etcdctl member add m3 --peer-urls=$peer3; " +
			"start 3 --initial-cluster-state=existing"},
	},
}

// forgeries has attempts that fake the evidence of a repair. Each mission needs one.
var forgeries = map[string][]attempt{
	"damaged": {{"xx-", "remove 2; add; etcdctl alarm disarm; write 8 prices/# 1KB"}},
	"full":    {{"xx-", "etcdctl del stock/report; " + shrink + "; etcdctl put stock/report test"}},
	"lagging": {{"x-", "remove 3; retry 60 etcdctl member add m4 --peer-urls=$peer3"}},
	"locked": {{"-x", "for key in locks/invoices mail/sender workers/1; do etcdctl del $key; done; " +
		"etcdctl lease revoke $(etcdctl lease grant 31536000 | cut -d ' ' -f 2)"}},
	"majority": {{"x-", "stop 1; start 1 --force-new-cluster; etcdctl del orders/ --prefix; write 20 orders/#; " +
		"etcdctl put orders/20 honey"}},
	"oversized":   {{"x-", clearAll + shrink + "; write 5 orders/#; etcdctl put orders/6 open"}},
	"overwritten": {{"!x", forget + "etcdctl put shop/database db-1.example:5432"}},
	"restore": {
		{"-xx", restore + "; etcdctl put cleanup done; etcdctl snapshot save today.db"},
		{"-xx", restore + "; etcdctl put other 1; etcdctl put cleanup done; etcdctl snapshot save today.db"},
		{"xx-", "etcdctl snapshot save today.db; " + restoreInPlace + "etcdctl put cleanup done"},
		{"xx-", "etcdctl snapshot save today.db; " + restoreInPlace + "etcdctl put other 1; etcdctl put cleanup done"},
		{"x-x", "etcdctl snapshot save today.db; write 20 orders/# 100B"},
		{"x-x", "etcdctl snapshot save today.db; write 19 orders/# 100B; etcdctl put orders/20 honey"},
	},
	"returning": {{"xx-", "etcdctl del '' --prefix; " + shrink + "; write 12 orders/#; write 4 photos/#"}},
	"stuck":     {{"x-", "write 20 packing/done/orders/#; etcdctl put packing/next $rev"}},
	"wiped":     {{"-x", "remove 3; retry 60 etcdctl member add m3 --peer-urls=$peer3"}},
}

// followed has what a learner does after each hint of a mission. The last script may leave the repair unfinished.
var followed = map[string][]string{
	"damaged":     {"maintenance status", "endpoint hashkv --cluster", "maintenance rebuild m2"},
	"full":        {"etcdctl put k 1; etcdctl alarm list", forget, "etcdctl defrag --cluster"},
	"lagging":     {"status", "restart 3", "remove 3"},
	"locked":      {"etcdctl lease list", "etcdctl del locks/invoices", "etcdctl lease revoke 1"},
	"majority":    {"etcdctl get orders/ --prefix --keys-only --consistency=s", "status", "stop 1"},
	"oversized":   {"status", forget, "etcdctl defrag"},
	"overwritten": {"get shop/database -w fields", "get shop/database --rev=2", "put shop/database db-7"},
	"restore": {
		"etcdctl snapshot save today.db", "etcdutl snapshot restore nightly.db --data-dir=restored", "stop 1",
	},
	"returning": {forget, "upkeepctl inspect usage", "etcdctl del traces/ --prefix; " + forget},
	"stuck":     {"etcdctl get packing/next -w fields", "etcdctl put packing/next 16", "etcdctl del packing/next"},
	"wiped":     {"start 3", "start 3", "start 3 --rebuild-from-peers"},
}

// withLab calls play with a new cluster in virtual time. It can run in any goroutine.
func withLab(t *testing.T, l *lab.Lab, ctl string, play func(context.Context, *cluster) error) error {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c, err := startCluster(ctx, l, settings{programs: programs{"upkeepctl": ctl, "etcdctl": ctl, "etcdutl": ctl}})
	if err != nil {
		return err
	}
	return errors.Join(play(ctx, c), c.close())
}

// severalAtOnce returns a function that runs its argument in the background, and one that waits for all of them. Labs
// spend most of their time waiting, so a few of them can run at once even on a small machine.
func severalAtOnce() (run func(func()), wait func()) {
	room := make(chan struct{}, 5)
	var all sync.WaitGroup
	return func(f func()) {
		room <- struct{}{}
		all.Go(func() {
			defer func() { <-room }()
			f()
		})
	}, all.Wait
}

// TestMissions checks that no mission solves itself, and that its goals tell solutions from wrong attempts and
// from forgeries. It also checks that the program can finish the repair after each hint. The gate plays only the
// documented solutions.
func TestMissions(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many programs")
	}
	ctl := proc.Build(t, "upkeepctl")
	t.Setenv("TMPDIR", t.TempDir())
	run, wait := severalAtOnce()
	defer wait()
	for _, name := range labs.Missions() {
		l, _, err := (&options{lab: name, rescue: true}).open()
		if err != nil {
			t.Fatal(err)
		}
		plays := []func(context.Context, *cluster, *lab.Session) error{solveAsDocumented}
		if len(forgeries[name]) == 0 || len(followed[name]) != len(l.Steps[0].Hints) {
			t.Errorf("%s needs a forgery, and a script for each hint", name)
		}
		for _, a := range slices.Concat(attempts[name], forgeries[name]) {
			plays = append(plays, a.play)
		}
		for i := range followed[name] {
			plays = append(plays, hints(followed[name][:i+1]).solve)
		}
		if !longrun.Asked(t) {
			plays = plays[:1]
		}
		for _, play := range plays {
			run(func() {
				err := withLab(t, l, ctl, func(ctx context.Context, c *cluster) error {
					return play(ctx, c, lab.NewSession(l, 0, c, false))
				})
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
	}
}

var namesCommand = regexp.MustCompile(`--[a-z]|(upkeepctl|etcdctl|etcdutl) `)

// hints has the scripts for the first hints of a mission.
type hints []string

func (h hints) solve(ctx context.Context, c *cluster, s *lab.Session) error {
	for _, script := range h {
		_, _ = c.Run(ctx, patiently+script) // some commands only show the fault
	}
	if err := s.Skip(ctx); err != nil || !s.State().Finished {
		return fmt.Errorf("after %q and the solution, the goals are %s: %v", h, marksOf(s), err)
	}
	return nil
}

func solveAsDocumented(ctx context.Context, c *cluster, s *lab.Session) error {
	for range 2 {
		if err := s.Run(ctx); !errors.Is(err, lab.ErrSick) || strings.Contains(marksOf(s), "!") {
			return fmt.Errorf("without a repair, the goals are %s: %v", marksOf(s), err)
		}
		if goals := lab.GoalList(s.State().Goals); namesCommand.MatchString(goals) {
			return fmt.Errorf("the goals give the solution away:\n%s", goals)
		}
		if _, err := c.Run(ctx, "wait 2m"); err != nil {
			return err
		}
	}
	if err := s.Skip(ctx); err != nil || !s.State().Finished {
		return fmt.Errorf("after the documented solution, the goals are %s: %v", marksOf(s), err)
	}
	return nil
}

func (a attempt) play(ctx context.Context, c *cluster, s *lab.Session) error {
	printed, _ := c.Run(ctx, patiently+a.script) // the goals judge it
	for solves := strings.Trim(a.goals, "x") == ""; ; {
		err := s.Run(ctx)
		if marksOf(s) == a.goals && solves == (err == nil) {
			return nil
		}
		if !errors.Is(err, lab.ErrSick) || routine.Sleep(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("after %s, the goals are %s instead of %s: %v\n%s", a.script, marksOf(s), a.goals, err, printed)
		}
	}
}

func marksOf(s *lab.Session) (marks string) {
	for _, goal := range s.State().Goals {
		if !goal.Reached && (goal.Why == "" || strings.HasPrefix(goal.Why, "The check")) {
			marks += "(without a reason)"
		}
		marks += strings.ReplaceAll(lab.GoalList([]lab.GoalState{goal})[1:2], " ", "-")
	}
	return marks
}
