package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

const threeMembers = "a=http://h:1,b=http://h:2,c=http://h:3"

func optionsFor(snapshot, dataDir string) RestoreOptions {
	return RestoreOptions{
		SnapshotPath: snapshot, DataDir: dataDir, Name: "b", InitialCluster: threeMembers,
		InitialAdvertisePeerURLs: []string{"http://h:2"}, InitialClusterToken: "t", InitialMmapBytes: 64 << 20,
	}
}

// checkMember opens the restored files as a server would.
func checkMember(t *testing.T, dataDir, walDir string) {
	t.Helper()
	members, clusterID, err := identity.ParseCluster(threeMembers, "t")
	must(t, err)
	recovered, err := wal.Load(vfs.OS{}, walDir)
	must(t, err)
	var self identity.Member
	var ids []uint64
	for _, m := range members {
		ids = append(ids, m.ID)
		if m.Name == "b" {
			self = m
		}
	}
	if recovered.Metadata.GetNodeID() != self.ID || recovered.Metadata.GetClusterID() != clusterID {
		t.Errorf("log belongs to %v", recovered.Metadata)
	}
	if recovered.HardState.GetCommit() != 3 || recovered.Snapshot.GetIndex() != 3 || !slices.Equal(recovered.Snapshot.GetConfState().GetVoters(), ids) {
		t.Errorf("log: %v %v", recovered.HardState, recovered.Snapshot)
	}
	snapDir := filepath.Join(dataDir, "member", "snap")
	snap, err := snapfile.Read(vfs.OS{}, filepath.Join(snapDir, snapfile.Name(1, 3)))
	if err != nil || len(snap.Members) != 3 || !slices.Equal(snap.ConfState.GetVoters(), ids) {
		t.Errorf("snap file: %+v %v", snap, err)
	}
	database := filepath.Join(snapDir, "db")
	if problems, err := backend.Check(t.Context(), database); err != nil || len(problems) > 0 {
		t.Errorf("database: %v %v", problems, err)
	}
	err = view(t.Context(), database, FileOptions{}, func(f *backend.File) error {
		got, want := map[string]string{}, map[string]string{}
		f.Scan(schema.Members, nil, nil, func(k, v []byte) error { got[string(k)] = string(v); return nil })
		for _, m := range members {
			want[fmt.Sprintf("%x", m.ID)] = fmt.Sprintf(`{"id":%d,"peerURLs":["%s"],"name":"%s"}`, m.ID, m.PeerURLs[0], m.Name)
		}
		if !maps.Equal(got, want) {
			t.Errorf("members: %v", got)
		}
		if index, term := f.Applied(); index != 3 || term != 1 {
			t.Errorf("applied %d in term %d", index, term)
		}
		return f.Scan(schema.MembersRemoved, nil, nil, func(k, _ []byte) error { return fmt.Errorf("removed member %s", k) })
	})
	if err != nil {
		t.Error(err)
	}
	if left, _ := filepath.Glob(filepath.Join(dataDir, "*.part")); len(left) > 0 {
		t.Errorf("files remain: %v", left)
	}
}

func TestRestore(t *testing.T) {
	snapshot := historyFixture(t).snapshot()
	for name, walDir := range map[string]string{
		"default": "d/member/wal", "in the member directory": "d/member/x/log", "in the data directory": "d/log", "elsewhere": "e/f/log",
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			o := optionsFor(snapshot, filepath.Join(root, "d"))
			o.WALDir = filepath.Join(root, walDir)
			result, err := Restore(t.Context(), o)
			must(t, err)
			if result.Revision != 67 || result.CompactRevision != 40 {
				t.Errorf("%+v", result)
			}
			checkMember(t, o.DataDir, o.WALDir)
			if mode := statMode(t, filepath.Join(o.DataDir, "member", "snap")); mode != 0o700 {
				t.Errorf("mode %o", mode)
			}
			before := tree(t, root)
			if _, err := Restore(t.Context(), o); err == nil {
				t.Error("restored over a member")
			}
			if !maps.Equal(before, tree(t, root)) {
				t.Error("a refused restore changed files")
			}
		})
	}
	t.Run("into an empty directory", func(t *testing.T) {
		o := optionsFor(snapshot, t.TempDir())
		if _, err := Restore(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		checkMember(t, o.DataDir, filepath.Join(o.DataDir, "member", "wal"))
	})
}

func statMode(t *testing.T, path string) os.FileMode {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Mode().Perm()
}

// contents returns the live keys of a database with their leases.
func contents(t *testing.T, path string) map[string]string {
	t.Helper()
	live := map[string]string{}
	err := view(t.Context(), path, FileOptions{}, func(f *backend.File) error {
		return f.Scan(schema.Key, nil, nil, func(k, v []byte) error {
			var kv mvccpb.KeyValue
			if err := kv.UnmarshalVT(v); err != nil {
				return err
			}
			if delete(live, string(kv.Key)); len(k) != revision.TombstoneLen {
				live[string(kv.Key)] = fmt.Sprintf("%s/%d", kv.Value, kv.Lease)
			}
			return nil
		})
	})
	must(t, err)
	return live
}

// hasOldState reports whether a database has state that is valid only in the cluster that it comes from: the names of
// checkpoints, or tokens.
func hasOldState(t *testing.T, database string) (named bool) {
	t.Helper()
	f, err := backend.OpenFile(t.Context(), database)
	must(t, err)
	defer f.Close()
	for _, prefix := range []string{"index/", "auth/"} {
		start, end := schema.NumberedRange(prefix)
		must(t, f.Scan(schema.Upkeep, start, end, func([]byte, []byte) error { named = true; return nil }))
	}
	return named
}

func TestRestoreToRevision(t *testing.T) {
	f := historyFixture(t)
	f.update(func(tx *bolt.Tx) error { _, err := tx.CreateBucket(schema.Upkeep.Bytes()); return err })
	f.put(schema.Upkeep, schema.UpkeepIndexCheckpoints, []byte("0123456789abcdef"))
	f.put(schema.Upkeep, schema.UpkeepTokens+"hash", []byte("token"))
	f.put(schema.Upkeep, schema.UpkeepTokenUses, []byte("hash and time"))
	snapshot := f.snapshot()
	for rev := int64(40); rev <= 67; rev++ {
		o := optionsFor(snapshot, filepath.Join(t.TempDir(), "d"))
		o.ToRevision = rev
		result, err := Restore(t.Context(), o)
		must(t, err)
		database := filepath.Join(o.DataDir, "member", "snap", "db")
		got := contents(t, database)
		want, lost := map[string]string{}, 0
		for i := range 30 {
			key := fmt.Sprintf("k%02d", i)
			switch {
			case i%5 == 0 && rev >= int64(62+i/5):
			case rev >= int64(32+i):
				want[key] = "1/0"
			default:
				want[key] = fmt.Sprintf("0/%d", 7+i%2)
				lost += i % 2 // the odd keys are attached to lease 8, which does not exist
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("at %d: %v\nwant %v", rev, got, want)
		}
		if hasOldState(t, database) {
			t.Errorf("at %d: the database still refers to an index checkpoint", rev)
		}
		if result.Revision != rev || result.CompactRevision != 40 || result.DroppedRevisions != int(67-rev) || rev < 67 && result.LostLeases != lost {
			t.Errorf("at %d: %+v, want %d lost leases", rev, result, lost)
		}
		// The restored history must have the same hash as the whole file at that revision.
		before, err1 := HashKV(t.Context(), snapshot, rev, FileOptions{})
		after, err2 := HashKV(t.Context(), database, 0, FileOptions{})
		if err1 != nil || err2 != nil || before != after {
			t.Errorf("at %d: hash %v %v, restored %v %v", rev, before, err1, after, err2)
		}
	}
	for _, rev := range []int64{-1, 1, 39, 68} {
		o := optionsFor(snapshot, filepath.Join(t.TempDir(), "d"))
		o.ToRevision = rev
		_, err := Plan(t.Context(), o)
		if !errors.Is(err, ErrRevisionRange) || !strings.Contains(err.Error(), "40 to 67") {
			t.Errorf("at %d: %v", rev, err)
		}
	}
}

// TestToRevisionForgetsLaterSamples checks that the restored cluster has no samples of the revisions that it will use
// again.
func TestToRevisionForgetsLaterSamples(t *testing.T) {
	f := historyFixture(t)
	f.update(func(tx *bolt.Tx) error { _, err := tx.CreateBucket(schema.Upkeep.Bytes()); return err })
	for rev := uint64(45); rev <= 65; rev += 5 {
		f.put(schema.Upkeep, string(schema.Numbered(schema.UpkeepTimeline, 1000*rev)), schema.Uint64(rev))
	}
	snapshot := f.snapshot()
	for to, want := range map[int64][]uint64{0: {45, 50, 55, 60, 65}, 55: {45, 50, 55}} {
		o := optionsFor(snapshot, filepath.Join(t.TempDir(), "d"))
		o.ToRevision = to
		if _, err := Restore(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		restored, err := backend.OpenFile(t.Context(), filepath.Join(o.DataDir, "member", "snap", "db"))
		must(t, err)
		var got []uint64
		start, end := schema.NumberedRange(schema.UpkeepTimeline)
		err = restored.Scan(schema.Upkeep, start, end, func(_, v []byte) error {
			rev, _ := schema.ParseUint64(v)
			got = append(got, rev)
			return nil
		})
		if err := errors.Join(err, restored.Close()); err != nil || !slices.Equal(got, want) {
			t.Errorf("restored to revision %d: samples of the revisions %v, %v, want %v", to, got, err, want)
		}
	}
}

// TestToRevisionBelowScheduledCompaction checks that a scheduled compaction counts like a completed one, because it may
// already have deleted some entries.
func TestToRevisionBelowScheduledCompaction(t *testing.T) {
	f := historyFixture(t)
	f.mark(schema.MetaScheduledCompaction, 50)
	o := optionsFor(f.snapshot(), filepath.Join(t.TempDir(), "d"))
	o.ToRevision = 49
	if _, err := Plan(t.Context(), o); !errors.Is(err, ErrRevisionRange) {
		t.Error(err)
	}
	o.ToRevision = 50
	if _, err := Plan(t.Context(), o); err != nil {
		t.Error(err)
	}
}

// TestToRevisionWithBump restores with both ToRevision and BumpRevision. No revision that was ever used may be used
// again, even if its entries have been deleted.
func TestToRevisionWithBump(t *testing.T) {
	o := optionsFor(historyFixture(t).snapshot(), filepath.Join(t.TempDir(), "d"))
	o.ToRevision, o.BumpRevision, o.MarkCompacted = 45, 1000, true
	result, err := Restore(t.Context(), o)
	must(t, err)
	if result.Revision != 1067 || result.CompactRevision != 1067 {
		t.Errorf("%+v", result)
	}
	o = optionsFor(o.SnapshotPath, filepath.Join(t.TempDir(), "d"))
	o.MarkCompacted = true
	// The newest revision in the snapshot is 67, so each of these values exceeds the limit.
	for _, bump := range []uint64{uint64(revision.LastRestored) - 66, 1<<63 - 60, 1<<63 + 5, math.MaxUint64} {
		o.BumpRevision = bump
		if _, err := Restore(t.Context(), o); !errors.Is(err, ErrBumpTooLarge) {
			t.Errorf("bump by %d: %v", bump, err)
		}
		if len(tree(t, o.DataDir)) != 0 {
			t.Error("files remain after a failed restore")
		}
	}
	o.BumpRevision = uint64(revision.LastRestored) - 67
	if result, err := Restore(t.Context(), o); err != nil || result.Revision != revision.LastRestored {
		t.Errorf("%+v, %v", result, err)
	}
}

// TestStoreAfterBump opens a restored database as a server does. Clients must not be able to read or watch from a
// revision before the restore.
func TestStoreAfterBump(t *testing.T) {
	o := optionsFor(historyFixture(t).snapshot(), filepath.Join(t.TempDir(), "d"))
	o.BumpRevision, o.MarkCompacted = 1000, true
	if _, err := Restore(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	b, err := backend.Open(backend.Config{Path: filepath.Join(o.DataDir, "member", "snap", "db")})
	must(t, err)
	defer b.Close()
	s, err := mvcc.Open(b, mvcc.Config{})
	must(t, err)
	defer s.Close()
	if rev := s.Revision(); rev != 1067 {
		t.Errorf("the snapshot ends at revision 67, and the store continues at %d, want 1067", rev)
	}
	if _, err := s.Range(t.Context(), []byte("k01"), nil, mvcc.RangeOptions{Rev: 67}); !errors.Is(err, mvcc.ErrCompacted) {
		t.Errorf("a read at revision 67, which is from before the restore, returns the error %v, want %v", err, mvcc.ErrCompacted)
	}
	if res, err := s.Range(t.Context(), []byte("k01"), nil, mvcc.RangeOptions{}); err != nil || len(res.KVs) != 1 {
		t.Errorf("the current value of k01 cannot be read: %v, %v", res, err)
	}
}

func TestPlanRefuses(t *testing.T) {
	snapshot := historyFixture(t).snapshot()
	whole, err := os.ReadFile(snapshot)
	must(t, err)
	root := t.TempDir()
	write := func(name string, data []byte) string {
		path := filepath.Join(root, name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)))
		return path
	}
	damaged := bytes.Clone(whole)
	damaged[9000] ^= 1
	raw, cut, bad := write("raw", whole[:len(whole)-32]), write("cut", whole[:len(whole)-4096]), write("bad", damaged)
	text := write("text", withTrailer(bytes.Repeat([]byte("text"), 4096)))
	full := filepath.Dir(write("full/file", nil))
	occupied := filepath.Dir(write("occupied/x", nil))
	tests := map[string]struct {
		change func(*RestoreOptions)
		want   string
	}{
		"no such file":        {func(o *RestoreOptions) { o.SnapshotPath = "nosuch" }, "no such file"},
		"no trailer":          {func(o *RestoreOptions) { o.SnapshotPath = raw }, "snapshot missing hash but --skip-hash-check=false"},
		"truncated":           {func(o *RestoreOptions) { o.SnapshotPath = cut }, "expected sha256 ["},
		"damaged":             {func(o *RestoreOptions) { o.SnapshotPath = bad }, "expected sha256 ["},
		"not a database":      {func(o *RestoreOptions) { o.SnapshotPath = text }, "not a usable database"},
		"directory in use":    {func(o *RestoreOptions) { o.DataDir = full }, fmt.Sprintf("data-dir %q not empty or could not be read", full)},
		"log directory":       {func(o *RestoreOptions) { o.WALDir = occupied }, fmt.Sprintf("wal-dir %q exists", occupied)},
		"bump without mark":   {func(o *RestoreOptions) { o.BumpRevision = 1 }, "--mark-compacted required"},
		"mark without bump":   {func(o *RestoreOptions) { o.MarkCompacted = true }, "--mark-compacted required"},
		"unknown name":        {func(o *RestoreOptions) { o.Name = "x" }, `couldn't find local name "x" in the initial cluster configuration`},
		"other URL":           {func(o *RestoreOptions) { o.InitialAdvertisePeerURLs = []string{"http://h:9"} }, "--initial-cluster has b=http://h:2 but missing from --initial-advertise-peer-urls=http://h:9"},
		"malformed cluster":   {func(o *RestoreOptions) { o.InitialCluster = "b" }, "empty URL"},
		"unreadable data dir": {func(o *RestoreOptions) { o.DataDir = raw }, "not empty or could not be read"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			before := tree(t, root)
			o := optionsFor(snapshot, filepath.Join(root, "d"))
			test.change(&o)
			if _, err := Plan(t.Context(), o); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%v, want %q", err, test.want)
			}
			if !maps.Equal(before, tree(t, root)) {
				t.Error("a plan changed files")
			}
		})
	}
	o := optionsFor(raw, filepath.Join(root, "d"))
	o.SkipHashCheck = true
	if _, err := Restore(t.Context(), o); err != nil {
		t.Errorf("skipping the check of a file without trailer: %v", err)
	}
}

// TestRestoreToVolume checks that empty directories, and those that file systems create in the root of a volume, do not
// count as data.
func TestRestoreToVolume(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"lost+found", ".snapshot", "member", "backup.scratch"} {
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
	}
	if _, err := Restore(t.Context(), optionsFor(historyFixture(t).snapshot(), dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "member", "snap", "db")); err != nil {
		t.Error(err)
	}
}

// TestRestoreLogToVolume checks that the directory of the log may be an empty volume, which cannot be replaced by a
// rename. A restore that fails leaves it empty, and one that was interrupted can be repeated.
func TestRestoreLogToVolume(t *testing.T) {
	for _, name := range []string{"log", "d/log"} {
		root := t.TempDir()
		o := optionsFor(historyFixture(t).snapshot(), filepath.Join(root, "d"))
		o.WALDir = filepath.Join(root, name)
		must(t, os.MkdirAll(filepath.Join(o.WALDir, "lost+found"), 0o755))
		volume, err := os.Stat(o.WALDir)
		must(t, err)
		empty := tree(t, o.WALDir)

		plan, err := Plan(t.Context(), o)
		must(t, err)
		must(t, errors.Join(plan.build(t.Context(), new(RestoreResult)), plan.publishLog()))
		if maps.Equal(empty, tree(t, o.WALDir)) {
			t.Error("the log was not published")
		}
		again, err := Plan(t.Context(), o) // as if the process had been killed
		must(t, err)
		must(t, plan.undo())
		if left := tree(t, o.WALDir); !maps.Equal(empty, left) {
			t.Errorf("files remain after a failure: %v", slices.Collect(maps.Keys(left)))
		}
		must(t, errors.Join(plan.build(t.Context(), new(RestoreResult)), plan.publishLog()))
		if _, err := again.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		checkMember(t, o.DataDir, o.WALDir)
		if now, err := os.Stat(o.WALDir); err != nil || !os.SameFile(volume, now) {
			t.Errorf("the directory was replaced: %v", err)
		}
		if _, err := os.Stat(filepath.Join(o.WALDir, stageName)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("temporary files remain: %v", err)
		}
		if err := os.RemoveAll(o.DataDir); name == "log" && err == nil {
			if _, err := Plan(t.Context(), o); err == nil || !strings.Contains(err.Error(), "exists") {
				t.Errorf("a restore over a log: %v", err)
			}
		}
	}
}

// TestRunThatFails checks that nothing remains if a restore fails after Plan.
func TestRunThatFails(t *testing.T) {
	snapshot := historyFixture(t).snapshot()
	whole, err := os.ReadFile(snapshot)
	must(t, err)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	tests := map[string]struct {
		ctx     context.Context
		between func(o *RestoreOptions)
		want    string
	}{
		"cancelled":      {ctx: cancelled, want: "cancel"},
		"file vanished":  {between: func(o *RestoreOptions) { os.Remove(o.SnapshotPath) }, want: "no such file"},
		"file changed":   {between: func(o *RestoreOptions) { os.WriteFile(o.SnapshotPath, append(whole, 0), 0o600) }, want: "snapshot missing hash"},
		"member started": {between: func(o *RestoreOptions) { os.MkdirAll(filepath.Join(o.DataDir, "member", "snap"), 0o700) }, want: "it contains member"},
		"log appeared":   {between: func(o *RestoreOptions) { os.MkdirAll(o.WALDir, 0o700) }, want: "exists"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			o := optionsFor(filepath.Join(root, "s"), filepath.Join(root, "d"))
			o.WALDir = filepath.Join(root, "log")
			must(t, errors.Join(os.WriteFile(o.SnapshotPath, whole, 0o600), os.Mkdir(o.DataDir, 0o700)))
			plan, err := Plan(t.Context(), o)
			must(t, err)
			if test.between != nil {
				test.between(&o)
			}
			ctx := test.ctx
			if ctx == nil {
				ctx = t.Context()
			}
			if _, err := plan.Run(ctx); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%v, want %q", err, test.want)
			}
			if left := tree(t, o.DataDir); len(left) > 0 {
				t.Errorf("files remain: %v", slices.Collect(maps.Keys(left)))
			}
			if left, _ := filepath.Glob(filepath.Join(root, "*.part")); len(left) > 0 {
				t.Errorf("files remain: %v", left)
			}
		})
	}
}

// TestRunAfterAnotherRestore checks that a restore that fails deletes nothing that another process has created since
// Plan.
func TestRunAfterAnotherRestore(t *testing.T) {
	for _, walDir := range []string{"d/member/wal", "log"} {
		for _, left := range []bool{false, true} { // whether the other process was killed before it removed restore.part
			t.Run(fmt.Sprintf("%s,%v", walDir, left), func(t *testing.T) {
				root := t.TempDir()
				o := optionsFor(historyFixture(t).snapshot(), filepath.Join(root, "d"))
				o.WALDir = filepath.Join(root, walDir)
				late, err := Plan(t.Context(), o)
				must(t, err)
				other, err := Plan(t.Context(), o)
				must(t, err)
				if left {
					err = errors.Join(other.build(t.Context(), new(RestoreResult)), other.publish())
				} else {
					_, err = other.Run(t.Context())
				}
				must(t, err)
				if _, err := late.Run(t.Context()); err == nil {
					t.Error("the second restore replaced the first one")
				}
				checkMember(t, o.DataDir, o.WALDir)
			})
		}
	}
}

// unpublished returns a restore that has built the log and the member, but has not put them in place. All files are below root.
func unpublished(t *testing.T) (root string, o RestoreOptions, plan *RestorePlan) {
	root = t.TempDir()
	o = optionsFor(historyFixture(t).snapshot(), filepath.Join(root, "d"))
	o.WALDir = filepath.Join(root, "log")
	plan, err := Plan(t.Context(), o)
	must(t, err)
	must(t, plan.build(t.Context(), new(RestoreResult)))
	return root, o, plan
}

// TestLogAppearsDuringPublish checks that a failed restore does not delete a log that another process has created just
// before the restore wanted to move its own log to the same path.
func TestLogAppearsDuringPublish(t *testing.T) {
	root, o, plan := unpublished(t)
	claim := os.WriteFile(filepath.Join(plan.stage, claimName), []byte(o.WALDir), 0o600)
	must(t, errors.Join(claim, os.Mkdir(o.WALDir, 0o700), os.WriteFile(filepath.Join(o.WALDir, "segment"), nil, 0o600)))
	if _, err := Plan(t.Context(), o); err == nil {
		t.Error("another restore accepted the log")
	}
	if err := plan.undo(); err != nil {
		t.Error(err)
	}
	if left := tree(t, root); !maps.Equal(left, map[string]string{filepath.Join("log", "segment"): ""}) {
		t.Errorf("wrong files remain: %v", slices.Collect(maps.Keys(left)))
	}
}

// TestRestoresAtTheSameTime checks that a second restore into the same directory gets a clear error, and does not delete
// or change the files of the first one.
func TestRestoresAtTheSameTime(t *testing.T) {
	_, o, plan := unpublished(t)
	lock, err := LockRestore(o.DataDir, o.DataDir) // as if Run were still in progress
	must(t, err)
	before := tree(t, o.DataDir)
	if _, err := Restore(t.Context(), o); err == nil || !strings.Contains(err.Error(), "another restore into data-dir") {
		t.Errorf("the second restore returned %v", err)
	}
	if !maps.Equal(before, tree(t, o.DataDir)) {
		t.Error("the second restore changed the files of the first one")
	}
	must(t, errors.Join(plan.publish(), os.RemoveAll(plan.stage), lock.Close()))
	checkMember(t, o.DataDir, o.WALDir)
}

// TestManyRestores starts several restores into the same directory at once. Exactly one must succeed.
func TestManyRestores(t *testing.T) {
	o := optionsFor(historyFixture(t).snapshot(), filepath.Join(t.TempDir(), "d"))
	results := make(chan error, 8)
	for range cap(results) {
		go func() { _, err := Restore(t.Context(), o); results <- err }()
	}
	succeeded := 0
	for range cap(results) {
		switch err := <-results; {
		case err == nil:
			succeeded++
		case !strings.Contains(err.Error(), "another restore into data-dir") && !strings.Contains(err.Error(), "it contains member"):
			t.Error(err)
		}
	}
	if succeeded != 1 {
		t.Errorf("%d restores succeeded", succeeded)
	}
	checkMember(t, o.DataDir, filepath.Join(o.DataDir, "member", "wal"))
}

const killedEnv = "SNAPSHOT_TEST_RESTORE_ROOT"

// TestKilledRestore kills a restoring process repeatedly, a little later in each run. After each run, the member must
// be complete, or it must be missing and the next restore must succeed.
func TestKilledRestore(t *testing.T) {
	if root := os.Getenv(killedEnv); root != "" {
		o := optionsFor(filepath.Join(root, "s"), filepath.Join(root, "d"))
		o.WALDir = filepath.Join(root, "log")
		if _, err := Restore(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		return
	}
	f := historyFixture(t)
	for i := range 60 {
		f.put(schema.Auth, fmt.Sprint("filler", i), make([]byte, 100<<10))
	}
	data, err := os.ReadFile(f.snapshot())
	must(t, err)
	begun, finished := 0, 0
	for delay := 5 * time.Millisecond; finished < 2 && delay < time.Minute; delay += delay / 2 {
		root := t.TempDir()
		must(t, os.WriteFile(filepath.Join(root, "s"), data, 0o600))
		child := exec.Command(os.Args[0], "-test.run=^TestKilledRestore$")
		child.Env = append(os.Environ(), killedEnv+"="+root)
		must(t, child.Start())
		kill := time.AfterFunc(delay, func() { child.Process.Kill() })
		child.Wait()
		kill.Stop()
		o := optionsFor(filepath.Join(root, "s"), filepath.Join(root, "d"))
		o.WALDir = filepath.Join(root, "log")
		if _, err := os.Stat(o.DataDir); err == nil {
			begun++
		}
		if _, err := os.Stat(filepath.Join(o.DataDir, "member")); err == nil {
			finished++
			// If the process was killed before the cleanup, this directory remains, which is harmless.
			os.RemoveAll(filepath.Join(o.DataDir, stageName))
		} else if _, err := Restore(t.Context(), o); err != nil {
			t.Fatalf("killed after %v, and then: %v", delay, err)
		}
		checkMember(t, o.DataDir, o.WALDir)
	}
	if begun == 0 || finished < 2 {
		t.Errorf("%d runs had started and %d had finished, which is too few for a meaningful test", begun, finished)
	}
}

// TestInterruptedBetweenLogAndMember tests the one moment that TestKilledRestore is unlikely to hit: the log is in
// place, but the member is not.
func TestInterruptedBetweenLogAndMember(t *testing.T) {
	root, o, plan := unpublished(t)
	must(t, plan.publishLog())
	other := o
	other.WALDir = filepath.Join(root, "log2")
	must(t, os.CopyFS(other.WALDir, os.DirFS(o.WALDir)))
	if _, err := Plan(t.Context(), other); err == nil {
		t.Error("a log directory that does not belong to the interrupted restore was accepted")
	}
	if _, err := Restore(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	checkMember(t, o.DataDir, o.WALDir)
}

// TestInterruptedRestoreKeepsOtherFiles puts an operator's file next to the log of an interrupted restore.
func TestInterruptedRestoreKeepsOtherFiles(t *testing.T) {
	_, o, plan := unpublished(t)
	must(t, plan.publishLog())
	foreign := filepath.Join(o.WALDir, "orders.wal")
	must(t, os.WriteFile(foreign, nil, 0o600))
	if _, err := Restore(t.Context(), o); err == nil {
		t.Error("a log directory with another file was accepted")
	}
	if _, err := os.Stat(foreign); err != nil {
		t.Error(err)
	}
}

// TestSnapshotWithDamagedFreeList restores a snapshot of etcd with a damaged list of free pages. If bbolt used the
// list, it would crash or overwrite data.
func TestSnapshotWithDamagedFreeList(t *testing.T) {
	f := historyFixture(t)
	must(t, f.db.Close())
	db, err := bolt.Open(f.path, 0o600, nil) // opening the file writes the list of free pages to it
	must(t, err)
	pageSize := db.Info().PageSize
	must(t, db.Close())
	data, err := os.ReadFile(f.path)
	must(t, err)
	const kind, freeList, leaf = 8, 0x10, 0x02 // values in the header of a page
	for page := data; len(page) >= pageSize; page = page[pageSize:] {
		if page[kind] == freeList {
			page[kind] = leaf
		}
	}
	path := f.path + ".snapshot"
	must(t, os.WriteFile(path, withTrailer(data), 0o600))
	if _, freeList, err := backend.Examine(t.Context(), path); err != nil || len(freeList) == 0 {
		t.Fatalf("the list is not damaged: %v, %v", freeList, err)
	}
	want, err := Status(t.Context(), path, FileOptions{})
	must(t, err)
	result, err := Restore(t.Context(), RestoreOptions{SnapshotPath: path, DataDir: filepath.Join(t.TempDir(), "restored")})
	if err != nil || result.Revision != want.Revision {
		t.Errorf("restored: %+v, %v, want revision %d", result, err, want.Revision)
	}
	online, err := PrepareOnline(t.Context(), path, filepath.Join(t.TempDir(), "online"), 0)
	if err != nil || online.Restored != want.Revision {
		t.Errorf("for a running cluster: %+v, %v, want revision %d", online, err, want.Revision)
	}
}

// TestOnlineFilesDiffer checks that two attempts to restore the same snapshot never share a file. Otherwise, the second attempt could delete
// the file that the members need to apply the first.
func TestOnlineFilesDiffer(t *testing.T) {
	snapshot := historyFixture(t).snapshot()
	hashes := map[string]bool{}
	const attempts = 12 // two files may differ by chance, because bbolt writes buckets in the order of a map
	for range attempts {
		online, err := PrepareOnline(t.Context(), snapshot, filepath.Join(t.TempDir(), "online"), 0)
		must(t, err)
		hashes[online.SHA256] = true
	}
	if len(hashes) != attempts {
		t.Error("two attempts have the same file")
	}
}

// TestRestoreForgetsAnOldVersion checks that the cluster version of etcd 3.4 is removed. Servers refuse it because of
// the old log format, but a restored member has a new log.
func TestRestoreForgetsAnOldVersion(t *testing.T) {
	for version, want := range map[string]string{"3.4.0": "", "3.5.0": "3.5.0", "3.10.0": "3.10.0", "4.0.0": "4.0.0"} {
		f := historyFixture(t)
		f.put(schema.Cluster, schema.ClusterVersion, []byte(version))
		o := optionsFor(f.snapshot(), filepath.Join(t.TempDir(), "d"))
		if _, err := Restore(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		restored, err := backend.OpenFile(t.Context(), filepath.Join(o.DataDir, "member", "snap", "db"))
		must(t, err)
		got := ""
		if err := restored.Scan(schema.Cluster, nil, nil, func(_, v []byte) error { got += string(v); return nil }); err != nil {
			t.Error(err)
		}
		restored.Close()
		if got != want {
			t.Errorf("the cluster version %q became %q", version, got)
		}
	}
}

// TestRestoreCannotSync lets the syncs of directories fail while the member is put in place. Nothing may then remain.
func TestRestoreCannotSync(t *testing.T) {
	for step := 0; ; step++ {
		root, o, plan := unpublished(t)
		disk := testfs.NewFaulty(vfs.OS{})
		disk.Inject(testfs.Rule{Ops: testfs.OpSyncDir, Skip: step, Times: 1, Err: syscall.EIO})
		plan.files = disk
		err := plan.publish()
		if err == nil {
			must(t, os.RemoveAll(plan.stage))
			checkMember(t, o.DataDir, o.WALDir)
			if step < 3 {
				t.Errorf("only %d directories were synced", step)
			}
			return
		}
		if err := plan.undo(); err != nil {
			t.Error(err)
		}
		if left := tree(t, root); len(left) > 0 {
			t.Errorf("after the failure of sync %d: %v, files remain: %v", step, err, slices.Collect(maps.Keys(left)))
		}
	}
}
