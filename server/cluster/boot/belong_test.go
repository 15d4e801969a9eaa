package boot_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// checkTogether checks the database in one data directory with the log in another one.
func checkTogether(database, log string) error {
	cfg := config.Default()
	cfg.DataDir, cfg.WALDir = database, filepath.Join(log, "member", "wal")
	cfg.Complete()
	b := boot.New(boot.Options{Config: cfg, Logger: zap.NewNop(), Version: server.Version, ClusterVersion: server.ClusterVersion})
	defer b.Close()
	return b.CheckDirectory()
}

// A database must not be used with a log of another history, even if both have the same member ID and cluster ID, and the log contains the
// entry that the database has applied last.
func TestLogOfAnotherHistory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		saved := filepath.Join(t.TempDir(), "snapshot")
		// run starts a cluster, changes it after a snapshot, and returns the data directories.
		run := func(members int, more ...cluster.Option) (dirs []string) {
			c := cluster.Start(t, append(more, cluster.Members(members))...)
			c.Put("a", "1")
			c.Put("b", "2")
			if members == 1 {
				_ = os.Remove(saved)
				c.Member(0).Snapshot(saved)
			}
			if _, err := c.Client().Delete(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			for _, m := range c.Members() {
				m.Stop()
				dirs = append(dirs, m.DataDir())
			}
			return dirs
		}
		restore := func() string {
			dir := filepath.Join(t.TempDir(), "restored")
			founders := cluster.Founders(1)
			_, err := snapshot.Restore(t.Context(), snapshot.RestoreOptions{
				SnapshotPath: saved, DataDir: dir, Name: founders[0].Name,
				InitialCluster: config.FormatInitialCluster(founders), InitialAdvertisePeerURLs: founders[0].PeerURLs,
			})
			if err != nil {
				t.Fatal(err)
			}
			return dir
		}
		pair := run(2)
		dirs := map[string]string{"one of two members": pair[0], "the other of two members": pair[1], "founded": run(1)[0]}
		dirs["restored"] = restore()
		dirs["restored once more"] = restore()
		dirs["restored and used"] = run(1, cluster.Restored(saved))[0]
		dirs["restored from the restored one"] = restore()
		for database, data := range dirs {
			for log, dir := range dirs {
				switch err := checkTogether(data, dir); {
				case database == log && err != nil:
					t.Errorf("%s: %v", database, err)
				case database != log && (err == nil || !strings.Contains(err.Error(), "they do not belong together")):
					t.Errorf("the database %q with the log %q: %v", database, log, err)
				}
			}
		}
		// etcd, and earlier releases of Upkeep, store no ID of the log next to the database.
		for _, dir := range dirs {
			if err := os.Remove(filepath.Join(dir, "member", "snap", wal.IDFile)); err != nil {
				t.Fatal(err)
			}
		}
		for name, dir := range dirs {
			if err := checkTogether(dir, dir); err != nil {
				t.Errorf("%s, without the ID of its log: %v", name, err)
			}
		}
		if err := checkTogether(dirs["restored"], dirs["founded"]); err == nil || !strings.Contains(err.Error(), "lead to revision 1 at most") {
			t.Errorf("without the ID of the log: %v", err)
		}
	})
}

// If the log has another entry than the database has applied, and no ID shows that they belong together, it is unknown which of the two is
// right. So the only member of a cluster must not replace the database with one that it has rebuilt from the log.
func TestOtherEntryInLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		c.Put("k", "v")
		term := func() uint64 {
			file, err := backend.OpenFile(t.Context(), m.DatabaseFile())
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			_, term := file.Applied()
			return term
		}
		setTerm := func(term uint64) {
			t.Helper()
			op := backend.Op{Bucket: schema.Meta, Key: []byte(schema.MetaTerm), Value: schema.Uint64(term)}
			if err := backend.Edit(m.DatabaseFile(), []backend.Op{op}); err != nil {
				t.Fatal(err)
			}
		}
		m.Stop()
		right := term()
		setTerm(right + 1)
		if err := os.Remove(filepath.Join(filepath.Dir(m.DatabaseFile()), wal.IDFile)); err != nil {
			t.Fatal(err)
		}
		if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "they do not belong together") {
			t.Errorf("the member has started: %v", err)
		}
		setTerm(right)
		m.Restart()

		// This start has stored the ID of the log. It shows that the database is damaged, and the log is the right one.
		m.Stop()
		setTerm(term() + 1)
		m.Restart()
		if got, _ := c.Get("k"); got != "v" {
			t.Errorf("k is %q after the database was rebuilt from the log, want \"v\"", got)
		}
	})
}
