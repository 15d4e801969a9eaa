package command

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/server/config"
)

func TestIntervals(t *testing.T) {
	noon := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC).Unix()
	known := timetable{now: time.Unix(noon+600, 0), table: times.Table{Current: 9, Spans: []times.Span{
		{First: 2, Last: 4, From: noon, To: noon}, {First: 5, Last: 9, From: noon + 300, To: noon + 300},
	}}}
	for text, want := range map[string]string{
		"7": "7..7", "3..7": "3..7", "10m..5m": "2..9", "10m..5m1s": "2..4", "9m..0s": "5..9", "1d..3": "2..3",
		"4m..0s": "10..9", "2026-11-20T12:00:00Z": "2..4", "2026-11-20 13:01 +01:00..0s": "5..9",
		"7..3": "write 3..7", "5m..10m": "write 10m..5m", "10m": "use 10m..0s", "-5m..0s": "no sign",
		"3..": "neither a revision nor a range", "12:00..0s": "is not a time with a time zone",
		"5..2026-11-20T13:00:00Z": "in the future",
	} {
		var first, last int64
		i, err := parseInterval(text)
		if err == nil {
			first, last, err = known.revisionsOf(i)
		}
		got := fmt.Sprintf("%d..%d", first, last)
		if (err == nil && got != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
}

// writesAt runs commands in the next minute, and returns its first second.
func (o operator) writesAt(lines ...string) string {
	o.t.Helper()
	next := time.Now().Truncate(time.Minute).Add(time.Minute)
	time.Sleep(time.Until(next))
	o.does(lines...)
	return times.Text(next.Unix())
}

func TestInspectKeyShowsAndTakesTimes(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		first, second := o.writesAt("put app/a 1"), o.writesAt("put app/a 2")
		third := o.writesAt("put app/a 3", "snapshot save s.db")
		for _, where := range []string{"", " --data-dir s.db"} {
			o.sees("inspect key app/a"+where, exitOK, "3           "+first)
			o.sees("inspect key app/ --prefix"+where, exitOK, "3     1          0  app/a      "+second)
			o.sees("inspect key app/a --compact-at "+third+where, exitOK, "at revision 3 would keep 2 of 3")
			o.sees("inspect key app/a --compact-at 30s"+where, exitOK, "at revision 3 would keep 2 of 3")
		}
		time.Sleep(time.Hour)
		o.sees("inspect key app/a --compact-at 1m --data-dir s.db", exitError, "the source ends before")
	})
}

func TestDeployIsUndoneByItsTime(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		o.writesAt("put app/a good")
		deploy := o.writesAt("put app/a bad", "put app/b bad")
		o.writesAt("put app/c later")
		for _, mistake := range []string{"90s..30s", "3..4", deploy + ".." + deploy, "3..30s"} {
			o.gets("diff --keys-only "+mistake, exitDifferent, "changed app/a", "added app/b")
		}
		o.gets("diff --keys-only 90s 30s", exitDifferent, "changed app/a", "added app/b")
		o.gets("diff --keys-only 30s", exitDifferent, "added app/c")
		o.gets("diff 40s..30s", exitOK)
		o.sees("diff 3..4 5", exitTrouble, "no second argument")
		o.sees("diff --from s.db .", exitTrouble, "--from needs a revision or a time")
		o.sees("export "+deploy, exitOK, "app/a: good\n#")
		o.sees("undo 40s..30s", exitError, "nothing was written")
		o.gets("undo 90s..30s", exitOK, "Restored 1 key and deleted 1 key. The undo is revision 6.",
			"These are the revisions 3..4. To repeat or complete this undo, use them.")
		o.sees("restore --online --at 30s", exitOK, "back at revision 4")
	})
}

func TestEachSourceAnswersInTimes(t *testing.T) {
	backups := t.TempDir()
	asOperator(t, func(t *testing.T, o operator) {
		o.writesAt("put a good", "backup run")
		bad := o.writesAt("put a bad")
		o.writesAt("put b later", "backup run", "snapshot save --compress s.zst")
		o.copiesMember("directory")
		o.does("compaction 4")
		o.sees("diff "+bad, exitTrouble, "add --from")
		sources := []string{"s.zst", "directory", backups}
		for i, name := range sources {
			from := " --from " + name
			o.sees("export "+bad+from, exitOK, "a: good\n#")
			o.gets("diff --keys-only "+bad+".."+bad+from, exitDifferent, "changed a")
			o.gets("diff --keys-only 3"+from, exitDifferent, "added b")
			o.sees("undo --dry-run "+bad+from, exitOK, "would restore a")
			o.sees("inspect key a --data-dir "+name, exitOK, bad)
			o.does(fmt.Sprintf("restore --at %s --data-dir r%d%s", bad, i, from),
				fmt.Sprintf("snapshot restore %s --at %s --data-dir s%d", name, bad, i))
			o.sees(fmt.Sprint("export r", i), exitOK, "a: good\n#")
			o.sees(fmt.Sprint("export s", i), exitOK, "a: good\n#")
		}
		o.sees("snapshot restore s.zst --at 1m --initial-cluster default=http://localhost:2380,b=http://b:2380",
			exitBadArgs, "would give each member other data")
		_, status, _ := o.run("snapshot status s.zst")
		hash, _, _ := strings.Cut(status, ",")
		o.sees("restore --online s.zst --at "+bad+" --confirm "+hash, exitOK, "back at revision 2")
	}, backupsTo(backups))
}

func TestTimesOutlastRecoveries(t *testing.T) {
	asOperator(t, func(t *testing.T, o operator) {
		m := o.c.Member(0)
		first := o.writesAt("put a 1")
		lost := o.writesAt("put a 2", "snapshot save s.db")
		restoreOffline := func(flags string) {
			m.Stop()
			m.Wipe()
			o.does(fmt.Sprintf("snapshot restore s.db --data-dir %s --name %s --initial-cluster %[2]s=%s "+
				"--initial-advertise-peer-urls %[3]s %s", m.DataDir(), m.Name, m.PeerURL(), flags))
			m.Restart()
		}
		force := func() {
			m.Stop()
			m.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
			m.Restart()
		}
		for i, recovery := range []func(){
			func() { o.does("restore --online --to-revision 2") },
			func() { restoreOffline("--to-revision 2 --bump-revision 0") },
			func() { restoreOffline("--to-revision 2") },
			force,
		} {
			recovery()
			written := o.writesAt(fmt.Sprint("put b", i, " 1"))
			o.sees("inspect key a", exitOK, "never       "+first)
			o.sees(fmt.Sprint("inspect key b", i), exitOK, written)
			o.gets("diff --keys-only "+written, exitDifferent, fmt.Sprint("added b", i))
			if _, out, _ := o.run("inspect key a"); strings.Contains(out, lost) {
				t.Errorf("recovery %d keeps the time of a lost revision:\n%s", i, out)
			}
		}
	})
}

func TestKeysOfAnotherHistoryHaveNoTimes(t *testing.T) {
	other := filepath.Join(t.TempDir(), "other.db")
	asOperator(t, func(t *testing.T, o operator) { o.does("put a other", "snapshot save "+other) })
	for _, name := range []string{other, "keys.yaml"} {
		asOperator(t, func(t *testing.T, o operator) {
			o.saves("keys.yaml", "a: other")
			own := o.writesAt("put a own")
			o.restoresOnline(name)
			later := o.writesAt("put a later", "snapshot save s.db")
			for _, line := range []string{"inspect key a", "inspect key a --data-dir s.db"} {
				o.sees(line, exitOK, later)
				if _, out, _ := o.run(line); strings.Contains(out, own) {
					t.Errorf("after a restore of %s, %s shows the time of another write:\n%s", name, line, out)
				}
			}
		})
	}
}
