package command

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// newDataDir creates the data directory m1 in root, and returns its path.
func newDataDir(t *testing.T, root string) string {
	t.Helper()
	db, dir := filepath.Join(root, "backup.db"), filepath.Join(root, "m1")
	b, err := backend.Open(backend.Config{Path: db})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	plan, err := snapshot.Plan(t.Context(), snapshot.RestoreOptions{SnapshotPath: db, SkipHashCheck: true, DataDir: dir,
		Name: "m1", InitialCluster: "m1=http://127.0.0.1:1", InitialAdvertisePeerURLs: []string{"http://127.0.0.1:1"}})
	if err == nil {
		_, err = plan.Run(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// runCheck checks path. It returns the output, in which paths are relative to root, and the exit code.
func runCheck(root, path string) (string, int) {
	var out, errOut bytes.Buffer
	code := Run([]string{"check", path}, strings.NewReader(""), &out, &errOut)
	return strings.ReplaceAll(out.String()+errOut.String(), root+"/", ""), code
}

// TestCheckEveryKindOfFile checks each kind of file in a member's directory: on its own, under another name, and as
// part of the directory. Damaged files must be named.
func TestCheckEveryKindOfFile(t *testing.T) {
	root := t.TempDir()
	dir := newDataDir(t, root)
	check := func(path string) (string, int) { return runCheck(root, path) }
	one := func(pattern string) string {
		found, err := filepath.Glob(filepath.Join(dir, "member", pattern))
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %v, %v", pattern, found, err)
		}
		return found[0]
	}
	segment, snap := one("wal/*.wal"), one("snap/*.snap")
	const (
		snapSound = "m1/member/snap/0000000000000001-0000000000000001.snap is sound: index 1, term 1, 1 members\n"
		dbSound   = "m1/member/snap/db is sound\n"
		logSound  = "m1/member/wal is sound: entries 1 to 1\n"
	)
	copied := filepath.Join(root, "copied")
	content, err := os.ReadFile(segment)
	if err == nil {
		err = os.WriteFile(copied, content, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		dir:    snapSound + dbSound + "m1/member/snap/log.id is sound\n" + logSound,
		snap:   snapSound,
		copied: "copied is sound: entries 1 to 1\n",
	} {
		if got, code := check(path); got != want || code != exitOK {
			t.Errorf("%s: exit %d, %q, want %q", path, code, got, want)
		}
	}
	// Damage the data of the entry. Its offset varies, and a damaged length would look like a write that was never completed.
	for path, where := range map[string]int{segment: bytes.Index(content, []byte("127.0.0.1")), snap: 20} {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte("damage"), int64(where))
			f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	got, code := check(dir)
	for _, want := range []string{dbSound, "m1/member/wal is corrupt", ".snap is corrupt"} {
		if !strings.Contains(got, want) || code != exitError {
			t.Errorf("exit %d, %q lacks %q", code, got, want)
		}
	}
	if got, code := check(t.TempDir()); code != exitError || !strings.Contains(got, "contains no files of a member") {
		t.Errorf("an empty directory: exit %d, %q", code, got)
	}
}

// TestCheckSkipsUnfinishedFiles checks that the files of an interrupted member or restore do not count as damage, and
// that other files with similar names are still checked.
func TestCheckSkipsUnfinishedFiles(t *testing.T) {
	const temporary = " is not checked: it is temporary"
	for _, c := range []struct {
		file, want string
		code       int
	}{
		{"member/snap/tmp-0000000000000002-000000000000001e.snap", ".snap" + temporary, exitOK},
		{"member/snap/tmp-rebuild.db", "tmp-rebuild.db" + temporary, exitOK},
		{"restore.part/member/snap/db", "m1/restore.part is not checked", exitOK},
		{"member/snap/0000000000000002-000000000000001e.snap", "1e.snap is corrupt", exitError},
		{"member/snap/lineage.json", "lineage.json is corrupt", exitError},
		{"tmp-backup.db", "tmp-backup.db", exitError},
	} {
		root := t.TempDir()
		dir := newDataDir(t, root)
		path := filepath.Join(dir, c.file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, code := runCheck(root, dir); code != c.code || !strings.Contains(got, c.want) {
			t.Errorf("with an empty %s: exit %d, %q; want exit %d and %q", c.file, code, got, c.code, c.want)
		}
		if got, code := runCheck(root, path); code != exitError {
			t.Errorf("%s on its own: exit %d, %q; want an error", c.file, code, got)
		}
	}
}

// TestCheckIgnoresReplacedEntries checks that the range of a log contains neither the entries that a new leader has
// replaced, nor those that the state from the leader has replaced. Their records are still in the files.
func TestCheckIgnoresReplacedEntries(t *testing.T) {
	dir := t.TempDir()
	if err := wal.Bootstrap(vfs.OS{}, dir, &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(2))}, wal.BootstrapState{}); err != nil {
		t.Fatal(err)
	}
	log, _, err := wal.Open(vfs.OS{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		term, first, last, commit, state uint64 // state is the index of a snapshot record, or 0 for none
		want                             string
	}{
		{term: 1, first: 1, last: 9, commit: 2, want: "entries 1 to 9"},
		{term: 2, first: 6, last: 7, commit: 2, want: "entries 1 to 7"},
		{term: 3, commit: 6, state: 6, want: "no entries"},
		{term: 3, first: 7, last: 8, commit: 8, want: "entries 7 to 8"},
		{term: 3, commit: 8, state: 7, want: "entries 7 to 8"}, // the member's own record, which replaces nothing
		{term: 4, commit: 20, state: 20, want: "no entries"},
		{term: 4, first: 21, last: 21, commit: 21, want: "entries 21 to 21"},
	} {
		var entries []*raftpb.Entry
		for i := step.first; i <= step.last && i > 0; i++ {
			entries = append(entries, &raftpb.Entry{Term: new(step.term), Index: new(i)})
		}
		var state *walpb.Snapshot
		if step.state > 0 {
			state = &walpb.Snapshot{Index: new(step.state), Term: new(step.term)}
		}
		err := log.Append(&raftpb.HardState{Term: new(step.term), Commit: new(step.commit)}, entries, state)
		if err == nil {
			err = log.Sync()
		}
		if err != nil {
			t.Fatal(err)
		}
		var out, errOut bytes.Buffer
		if code := Run([]string{"check", dir}, strings.NewReader(""), &out, &errOut); code != exitOK || out.String() != dir+" is sound: "+step.want+"\n" {
			t.Errorf("%+v: exit %d, %q, %q", step, code, &out, &errOut)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestCheckAcceptsNamesAndLinksOfOperators(t *testing.T) {
	root := t.TempDir()
	dir := newDataDir(t, root)
	in := func(name string) string { return filepath.Join(root, name) }
	err := errors.Join(os.Rename(in("backup.db"), in("monday.snap")), os.Symlink(dir, in("latest")),
		os.Rename(in("m1/member/wal"), in("disk")), os.Symlink(in("disk"), in("m1/member/wal")))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"monday.snap": "monday.snap is sound", "latest": "member/wal is sound"} {
		if out, code := runCheck(root, in(name)); code != exitOK || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, %s", name, code, out)
		}
	}
}
