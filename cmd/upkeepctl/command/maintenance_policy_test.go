package command

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

const policySet = "maintenance policy set "

// prints runs a command that must succeed and print all parts.
func prints(t *testing.T, c *cluster.Cluster, line string, parts ...string) string {
	t.Helper()
	out, errOut := runAt(t, c, line)
	mustSay(t, out+errOut, parts...)
	return out
}

func TestQuotaOfThePolicy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Quota(1<<20))
		c.Members()[1].SetQuota(16 << 20)
		c.Members()[2].SetQuota(-1)
		for i := 0; putGroup(t, c, i, 1950) == nil; i++ {
			time.Sleep(200 * time.Millisecond)
		}
		next := prints(t, c, policySet+"--quota 8MiB", "the flag applies on m1 and m2", "alarm is still raised")
		refusedAt(t, c, "put k v")
		relief, _, _ := strings.Cut(next, "To prevent")
		paste(t, c, relief)
		c.Put("k", "v")

		c.Members()[0].Restart()
		prints(t, c, policySet+"--retention 1h")
		c.WaitApplied()
		for i, want := range []int64{8 << 20, 16 << 20, -1} {
			if got := c.Members()[i].Status().DbSizeQuota; got != want {
				t.Errorf("m%d has a quota of %d, want %d", i, got, want)
			}
		}
		inspect := inspectpb.NewInspectClient(c.Client().ActiveConnection())
		file, err := inspect.File(t.Context(), &inspectpb.FileRequest{Days: &inspectpb.DayRequest{}})
		if err != nil {
			t.Fatal(err)
		}
		for _, day := range file.Days {
			if day.Retention != time.Hour.Milliseconds() || day.Name == "m0" && day.Quota != 8<<20 {
				t.Errorf("the chart of %s has the quota %d and the retention %d", day.Name, day.Quota, day.Retention)
			}
		}
		prints(t, c, "maintenance status", "Quota 8.0 MiB", "m1 has 16 MiB", "m2 has no limit")
		c.Put("k", strings.Repeat("v", 1<<20))
		time.Sleep(time.Second)
		prints(t, c, "maintenance policy reset", "no longer fits into the quota on m0", "--quota 8MiB")
	})
}

func TestRetentionOfThePolicy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		core, logged := observer.New(zap.WarnLevel)
		c := cluster.Start(t, cluster.Members(1), cluster.LongRun(), cluster.Logger(zap.New(core)),
			cluster.Configure(func(c *config.Config) {
				c.AutoCompaction = autocompact.Retention{Mode: autocompact.CompactRevision, Revisions: 2}
			}))
		keeps := func(minutes int, least, most int64) {
			t.Helper()
			for range minutes {
				c.Put("k", "v")
				time.Sleep(time.Minute)
			}
			s := c.Leader().Server()
			if n := s.Revision() - max(1, s.CompactRevision()); n < least || n > most {
				t.Fatalf("%d minutes of history are kept, want %d to %d", n, least, most)
			}
		}
		prints(t, c, policySet+"--retention 20m", "is compacted in 20m")
		keeps(15, 15, 15)
		c.Leader().Restart()
		keeps(15, 19, 23)
		prints(t, c, "maintenance status", "20m (the policy overrides --auto-compaction-retention=2)")
		if n := logged.FilterField(zap.String("flag", "--auto-compaction-retention=2")).Len(); n != 2 {
			t.Errorf("the flag was logged %d times, want once for the change and once for the start", n)
		}
		mustSay(t, paste(t, c, prints(t, c, "maintenance pause")), "automatic compaction has stopped")
		keeps(20, 39, 43)
		prints(t, c, "maintenance policy reset", "--auto-compaction-retention=2 applies again")
		keeps(6, 2, 7)
	})
}

func TestRefusedRetentionAndQuota(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Retention(time.Hour),
			cluster.Upkeep(func(u *config.Upkeep) { u.RecoverNoSpace, u.MinRetention = true, 5*time.Minute }))
		for flags, want := range map[string]string{
			"--retention 1":           "expected a duration like",
			"--retention -1h":         "at least 1s",
			"--retention 1ms":         "at least 1s",
			"--retention 5m":          "longer than the --upkeep-min-retention",
			"--quota 16":              "add a unit",
			"--backup-keep-bytes 100": "add a unit",
			"--quota -1":              "must not be negative",
			"--quota 100TiB":          "allows a quota of at most",
		} {
			mustSay(t, refusedAt(t, c, policySet+flags), want)
		}
		away := c.Follower()
		away.Stop()
		prints(t, c, policySet+"--retention 2h --quota 2300MiB", "no answer from "+away.Name)
		away.Reconfigure(func(c *config.Config) { c.Like = config.LikeEtcd })
		away.Restart()
		time.Sleep(10 * time.Second)
		const flags = "--auto-compaction-mode=periodic --auto-compaction-retention=2h --quota-backend-bytes=2411724800"
		prints(t, c, "maintenance status", "Problem "+away.Name+" has --like=etcd", flags)
		mustSay(t, refusedAt(t, c, policySet+"--retention 3h"), "--like=etcd")
		mustSay(t, refusedAt(t, c, policySet+"--quota 1GiB"), "--like=etcd")
		prints(t, c, policySet+"--settle 1s")
		prints(t, c, "maintenance plain-log on", flags)
	})
}

func TestRestoresAndThePolicy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "snapshot")
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1), cluster.Quota(smallQuota))
		prints(t, c, policySet+"--retention 1h --quota 8MiB")
		c.Leader().Snapshot(file)
		prints(t, c, policySet+"--retention 2h --quota 9MiB")
		c.Restore(file)
		prints(t, c, "maintenance status", "Retention 2h Quota 9.0 MiB")
	})
	inVirtualTime(t, func(t *testing.T, _ *network) {
		core, logged := observer.New(zap.WarnLevel)
		c := cluster.Start(t, cluster.Members(1), cluster.Restored(file), cluster.Logger(zap.New(core)))
		prints(t, c, "maintenance status", "Retention unlimited Quota 8.0 MiB")
		if logged.FilterMessageSnippet("policy set --retention 1h").Len() != 1 {
			t.Errorf("the copy has logged %v", logged.All())
		}
	})
}

// Each protection that a command ends gets a warning, whose command restores it with all its settings.
func TestEndedProtections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.Defrag = false }))
		on := prints(t, c, policySet+"--retention 1h --defrag --rule free>1GiB --min-interval 3h "+
			"--backup-to "+t.TempDir()+" --backup-keep-age 2000h --backup-keep-bytes 5GiB --backup-full-interval 6h "+
			"--auto-recover-nospace --recover-keep-revisions 70 --voters 1 --replace-after 1h")
		if strings.Contains(on, "Warning") {
			t.Errorf("no protection has ended:\n%s", on)
		}
		want := prints(t, c, "maintenance policy get")
		for _, test := range []struct {
			line string
			says []string
		}{
			{"maintenance policy reset", []string{"backups have stopped", "compaction has stopped",
				"defragmentation has stopped", "ends NOSPACE", "no longer replaced", "--rule='free>1GiB'"}},
			{policySet + "--backup=false", []string{"backups have stopped"}},
			{policySet + "--backup-verify=false", []string{"no longer verified"}},
			{policySet + "--backup-incremental-interval 0", []string{"incremental backups have stopped"}},
			{policySet + "--check-interval 0", []string{"checks have stopped"}},
		} {
			warnings := prints(t, c, test.line, test.says...)
			paste(t, c, warnings)
			if got := prints(t, c, "maintenance policy get"); got != want {
				t.Errorf("after undoing %q, the policy is\n%s\nwant\n%s", test.line, got, want)
			}
		}
		prints(t, c, "maintenance pause", "Backups continue", "`upkeepctl maintenance resume --endpoints=")
	})
}

// The flags keep the backups running after a reset, but with their own limits.
func TestResetOfBackupLimits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		dir := t.TempDir()
		c := cluster.Start(t, cluster.Members(1), cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir }))
		if out := prints(t, c, "maintenance policy reset"); strings.Contains(out, "Warning") {
			t.Errorf("nothing has changed:\n%s", out)
		}
		prints(t, c, policySet+"--backup-keep-age 2000h")
		want := prints(t, c, "maintenance policy get")
		paste(t, c, prints(t, c, "maintenance policy reset", "may remove older backups"))
		if got := prints(t, c, "maintenance policy get"); got != want {
			t.Errorf("after the undo, the policy is\n%s\nwant\n%s", got, want)
		}
	})
}
