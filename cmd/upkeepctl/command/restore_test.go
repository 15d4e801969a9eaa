package command

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

const oneOfTwo = " --initial-cluster default=http://localhost:2380,other=http://localhost:2390"

// restoredRevision runs a restore under the name of a program, and returns the revision of the new directory.
func restoredRevision(t *testing.T, program, line string) (rev int64, said string) {
	t.Helper()
	dir := t.TempDir()
	var out bytes.Buffer
	args := append(strings.Fields(line), "--data-dir", dir)
	if code := (Host{Name: program}).Run(t.Context(), args, nil, &out, &out); code != exitOK {
		t.Fatalf("%s: %s", line, &out)
	}
	info, err := snapshot.Status(t.Context(), filepath.Join(dir, "member", "snap", "db"), snapshot.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return info.Revision, out.String()
}

func TestRestoreUsesNoRevisionAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		time.Sleep(time.Until(time.Date(2030, time.May, 1, 0, 0, 0, 0, time.UTC)))
		repository, file := t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
		c := cluster.Start(t, cluster.Members(1), backupsTo(repository))
		saved := c.Put("k", "v")
		runAt(t, c, "backup run")
		c.Leader().Snapshot(file)
		used := saved
		for _, line := range []string{"snapshot restore " + file, "restore --from " + repository} {
			for program, flag := range map[string]string{"etcdutl": "", "upkeepctl": " --bump-revision 0"} {
				if program == "etcdutl" && !strings.HasPrefix(line, "snapshot") {
					continue
				}
				if rev, _ := restoredRevision(t, program, line+flag); rev != saved {
					t.Errorf("%s %s%s gives revision %d, want %d", program, line, flag, rev, saved)
				}
			}
			time.Sleep(time.Second)
			rev, said := restoredRevision(t, "upkeepctl", line+oneOfTwo)
			mustSay(t, said, fmt.Sprint("starts at revision ", saved+snapshot.DefaultBump), "all 2 members")
			if rev != saved+snapshot.DefaultBump {
				t.Errorf("%s gives revision %d to one of two members", line, rev)
			}
			for range 2 {
				if rev, _ = restoredRevision(t, "upkeepctl", line); rev < used+10_000 {
					t.Errorf("%s gives revision %d, after an earlier one gave %d", line, rev, used)
				}
				used = rev
				time.Sleep(time.Second)
			}
		}
	})
}

// restoredOnce returns a lone member that was restored from its repository, and the revision of that backup.
func restoredOnce(t *testing.T) (c *cluster.Cluster, repository string, saved int64) {
	repository = t.TempDir()
	c = cluster.Start(t, cluster.Members(1), cluster.Joined(), backupsTo(repository))
	saved = c.Put("k", "v")
	m := c.Leader()
	runAt(t, c, "backup run")
	m.Kill()
	m.Wipe()
	m.Reconfigure(func(cfg *config.Config) { cfg.FoundFrom = repository })
	m.Restart()
	return c, repository, saved
}

// The repository shows that there has been another restore since the requested revision.
func TestSecondRestoreOfSeveralMembersPassesTheBackups(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c, repository, saved := restoredOnce(t)
		used := c.Put("k", "later")
		runAt(t, c, "backup run")
		var dirs []string
		founders := cluster.Founders(2)
		for _, m := range founders {
			dirs = append(dirs, t.TempDir())
			runAt(t, c, fmt.Sprintf("restore --from %s --to-revision %d --data-dir %s --name %s --initial-cluster %s "+
				"--initial-advertise-peer-urls %s", repository, saved, dirs[len(dirs)-1], m.Name,
				config.FormatInitialCluster(founders), m.PeerURLs[0]))
		}
		if rev := cluster.Start(t, cluster.DataDirs(dirs...)).Put("k", "again"); rev <= used {
			t.Errorf("the first write has revision %d, but the backups reach %d", rev, used)
		}
	})
}

func TestRestoreKeepsTheRetention(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		file, dir := filepath.Join(t.TempDir(), "snapshot"), t.TempDir()
		c := cluster.Start(t, cluster.Members(1))
		runAt(t, c, policySet+"--retention 1m")
		m := c.Leader()
		m.Snapshot(file)
		_, notes := runAt(t, c, fmt.Sprintf("snapshot restore %s --data-dir %s --name %s "+
			"--initial-cluster %[3]s=%[4]s "+
			"--initial-advertise-peer-urls %[4]s", file, dir, m.Name, m.PeerURL()))
		if strings.Contains(notes, "retention") {
			t.Errorf("the restore says: %s", notes)
		}
		m.Kill()
		c = cluster.Start(t, cluster.DataDirs(dir))
		old := c.Put("k", "old")
		c.Put("k", "new")
		time.Sleep(2 * time.Minute)
		mustSay(t, refusedAt(t, c, fmt.Sprint("get k --rev ", old)), "compacted")
	})
}

// A cluster is ahead of the clock for hours after a restore of several members, and always if the clock is not set.
func TestLoneRestorePassesTheBackupsOfAnEarlierOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c, repository, saved := restoredOnce(t)
		used := c.Put("k", "w")
		runAt(t, c, "backup run")
		line := fmt.Sprint("restore --from ", repository, " --to-revision ", saved)
		if rev, _ := restoredRevision(t, "upkeepctl", line); rev < used+10_000 {
			t.Errorf("the restore gives revision %d, although the backups reach %d", rev, used)
		}
	})
}
