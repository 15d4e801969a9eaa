package integrity

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance/restore"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// loseStaged deletes the staged files in the directory of a member, and reports whether there were any. In an online
// restore, each member first receives a file with the new state, the staged file. When a member applies the restore
// command in the log, it replaces its database by this file.
func loseStaged(dir string) (lost bool) {
	files, _ := filepath.Glob(filepath.Join(dir, "member", "snap", "*.restore.db"))
	for _, file := range files {
		lost = os.Remove(file) == nil || lost
	}
	return lost
}

// again starts a member until it keeps running. The member may stop more than once because its staged file is missing,
// and may run for some time before it notices that the file is missing.
func again(t *testing.T, m *cluster.Member) {
	t.Helper()
	for range 3 {
		m.Launch()
		select {
		case <-m.Server().Ready():
			select {
			case <-m.Server().Done():
			case <-time.After(10 * time.Second):
				return
			}
		case <-m.Server().Done():
		}
		if err := m.Server().Err(); !errors.Is(err, server.ErrStartAgain) {
			t.Fatalf("%s stopped unexpectedly: %v", m.Name, err)
		}
	}
	t.Fatalf("%s does not keep running", m.Name)
}

// TestOnlineRestoreAtSecondTry: a member cannot read its staged file when the restore command arrives. It stops, and
// leaves a note that tells the next start to get the state from another member. But before the next start, the file
// becomes readable again. The member must then use the file, and delete the note.
func TestOnlineRestoreAtSecondTry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		at := c.Put("k", "old")
		c.Put("k", "new")
		c.WaitApplied()
		m := c.Follower()
		var file string
		_, err := c.Leader().Server().RestoreOnline(t.Context(), restore.Options{
			ToRevision: at, Report: func(phase string, _, _ int64) {
				files, _ := filepath.Glob(filepath.Join(m.DataDir(), "member", "snap", "*.restore.db"))
				if phase != "commit" || file != "" || len(files) != 1 {
					return
				}
				file = files[0]
				if err := errors.Join(os.Rename(file, file+".away"), os.Mkdir(file, 0o700)); err != nil {
					t.Error(err)
				}
			},
		})
		// The restore ends with a comparison of the members. This comparison may fail, because one member has stopped.
		t.Logf("restored: %v", err)
		<-m.Server().Done()
		note := filepath.Join(m.DataDir(), "member", "snap", "rebuild.json")
		if _, err := os.Stat(note); err != nil {
			t.Fatalf("%v, after the member stopped: %v", err, m.Server().Err())
		}
		if err := errors.Join(os.Remove(file), os.Rename(file+".away", file)); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		if _, err := os.Stat(note); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the note about the rebuild still exists: %v", err)
		}
		if resp, err := m.Client().Get(t.Context(), "k"); err != nil || len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != "old" {
			t.Errorf("%v, %v", resp, err)
		}
		sameHashes(t, c)
	})
}

// TestOnlineRestoreWithoutTheFile: some members lose the staged file before the restore command arrives. They must
// notice the loss, and get the state from a member that had the file. This must also work if the log has grown or was
// compacted meanwhile.
func TestOnlineRestoreWithoutTheFile(t *testing.T) {
	for _, c := range []struct {
		name    string
		victims int
		kill    bool // the power of the member fails at the same time
		later   int  // number of values that are written before the member starts again
	}{
		{"at once", 1, false, 0},
		{"the log has gone on", 1, false, 200},
		{"two of three", 2, false, 0},
		{"power cut", 1, true, 0},
		{"power cut, and the log is compacted", 1, true, 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				withoutTheFile(t, c.victims, c.kill, c.later)
			})
		})
	}
}

func withoutTheFile(t *testing.T, victims int, kill bool, later int) {
	c := cluster.Start(t, cluster.Heartbeat(5*time.Second), cluster.Configure(func(cfg *config.Config) {
		cfg.SnapshotCount, cfg.SnapshotCatchUpEntries, cfg.Upkeep.KeepLogBytes = 50, 10, -1
	}))
	at := c.Put("k", "old")
	c.Put("k", "new")
	c.WaitApplied()
	conductor := c.Follower()
	if kill {
		// The test kills only members other than this one. It must not kill the leader, because the restore command
		// could get lost.
		conductor = c.Leader()
	}
	var lose []*cluster.Member
	for _, m := range c.Members() {
		if m != conductor && len(lose) < victims {
			lose = append(lose, m)
		}
	}
	lost := 0
	result, err := conductor.Server().RestoreOnline(t.Context(), restore.Options{
		ToRevision: at, Report: func(phase string, _, _ int64) {
			if phase != "commit" || lost > 0 {
				return
			}
			for _, m := range lose {
				if kill {
					m.Kill()
				}
				if loseStaged(m.DataDir()) {
					lost++
				}
			}
		},
	})
	if lost != victims {
		t.Fatalf("%d of %d members lost the file", lost, victims)
	}
	// The restore ends with a comparison of the members. This comparison may fail, because some members have stopped.
	t.Logf("restored: %+v, %v", result, err)
	for _, m := range lose {
		if kill {
			continue
		}
		<-m.Server().Done()
		if err := m.Server().Err(); !errors.Is(err, server.ErrStartAgain) || !strings.Contains(err.Error(), "lost the file") {
			t.Fatalf("%s stopped: %v", m.Name, err)
		}
	}
	if victims == 1 {
		for i := range later {
			if _, err := conductor.Client().Put(t.Context(), fmt.Sprint("later/", i), "v"); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, m := range lose {
		again(t, m)
	}
	for _, m := range c.Members() {
		resp, err := m.Client().Get(t.Context(), "k")
		if err != nil || len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != "old" {
			t.Errorf("%s holds %v, %v", m.Name, resp, err)
		}
	}
	c.Put("k", "goes on")
	sameHashes(t, c)
	for _, m := range c.Members() {
		m.Restart()
	}
	sameHashes(t, c)
}
