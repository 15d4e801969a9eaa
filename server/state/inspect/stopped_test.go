package inspect_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func directoryOf(m *cluster.Member) inspect.Directory {
	snap := filepath.Join(m.DataDir(), "member", "snap")
	return inspect.Directory{LogDir: filepath.Join(m.DataDir(), "member", "wal"), SnapDir: snap, Database: filepath.Join(snap, "db")}
}

func filedLogOf(t *testing.T, m *cluster.Member, r *inspectpb.LogRequest) *inspectpb.LogResponse {
	t.Helper()
	resp, err := directoryOf(m).Log(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// TestStoppedLog checks that the log of a member has the same requests while the member is running, after it has stopped, and after a restart.
// In the last two cases, the revisions are unknown, except for requests that never create one.
func TestStoppedLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		s := &session{t: t, client: c.Client(), revision: 1}
		s.all()
		m, all := c.Member(0), &inspectpb.LogRequest{Limit: 1000}
		live := logOf(t, m, all)
		var want []string
		for _, line := range s.want {
			if _, text, _ := strings.Cut(line, " "); !strings.HasPrefix(text, "grant lease") {
				line = "? " + text
			}
			want = append(want, line)
		}
		m.Stop()
		filed := filedLogOf(t, m, all)
		if got := lines(filed); !slices.Equal(got, want) {
			t.Errorf("stopped:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if filed.Damage != "" || filed.Revisions.Current != s.revision || filed.Member.Name != m.Name ||
			filed.Member.MemberId != live.Member.MemberId || filed.Member.ClusterId != live.Member.ClusterId {
			t.Errorf("damage %q, %v, %v", filed.Damage, filed.Revisions, filed.Member)
		}
		m.Restart()
		want = append(want, fmt.Sprintf("%d put c (2 bytes)", c.Put("c", "30")))
		if got := lines(logOf(t, m, all)); !slices.Equal(got, want) {
			t.Errorf("restarted:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// TestStoppedLogAfterStateTransfer: a member had entries that no majority had, and then received the state from the leader, which replaced
// its log. The replaced entries are still in the files, but no longer belong to the log.
func TestStoppedLogAfterStateTransfer(t *testing.T) {
	dir := t.TempDir()
	if err := wal.Bootstrap(vfs.OS{}, dir, &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(2))}, wal.BootstrapState{}); err != nil {
		t.Fatal(err)
	}
	log, _, err := wal.Open(vfs.OS{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	write := func(term, first, last, commit uint64, s *walpb.Snapshot) {
		var entries []*raftpb.Entry
		for i := first; i <= last; i++ {
			entries = append(entries, &raftpb.Entry{Term: new(term), Index: new(i)})
		}
		if err := log.Append(&raftpb.HardState{Term: new(term), Commit: new(commit)}, entries, s); err != nil {
			t.Fatal(err)
		}
	}
	write(1, 1, 9, 2, nil)
	write(2, 6, 5, 5, &walpb.Snapshot{Index: new(uint64(5)), Term: new(uint64(2))})
	check := func(first, last uint64) {
		t.Helper()
		if err := log.Sync(); err != nil {
			t.Fatal(err)
		}
		resp, err := inspect.Directory{LogDir: dir, SnapDir: dir, Database: filepath.Join(dir, "db")}.Log(t.Context(), &inspectpb.LogRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if resp.FirstIndex != first || resp.LastIndex != last || uint64(len(resp.Entries)) != last+1-first {
			t.Errorf("entries %d to %d: %v; want %d to %d", resp.FirstIndex, resp.LastIndex, resp.Entries, first, last)
		}
	}
	check(6, 5)
	write(2, 6, 8, 8, nil)
	write(2, 9, 8, 8, &walpb.Snapshot{Index: new(uint64(7)), Term: new(uint64(2))}) // the member's own record, which replaces nothing
	check(6, 8)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}
