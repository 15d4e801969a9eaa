package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestSnapshotForms checks compressed and compact snapshots. upkeepctl restores them directly, and etcdutl after
// decompression. The restored history must equal that of a plain snapshot.
func TestSnapshotForms(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	at := freeAddresses(t, 1)
	startUpkeep(t, at)
	ours, theirs := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+at.endpoints()), newSession(t, proc.Peer(t, "etcdutl"))
	theirs.dir = ours.dir
	must := func(s *session, line string) string {
		t.Helper()
		r := s.run(step{args: line})
		if r.code != 0 {
			t.Fatalf("%s: %s", line, r)
		}
		return r.stdout
	}
	filler := strings.Repeat("all alike ", 20_000)
	for range 20 { // data that can be compacted and compressed
		if r := ours.run(step{args: `put filler`, stdin: filler}); r.code != 0 {
			t.Fatal(r)
		}
	}
	must(ours, `put a 1`)
	must(ours, `compaction 21 --physical`)
	want := must(ours, `endpoint hashkv -w fields`)
	want = want[strings.Index(want, `"Hash" : `):]
	want, _, _ = strings.Cut(strings.TrimPrefix(want, `"Hash" : `), "\n")
	sizes := map[string]int64{}
	for name, flags := range map[string]string{"plain": "", "compact": "--compact", "compressed": "--compress", "both": "--compress --compact"} {
		if out := must(ours, `snapshot save $DIR/`+name+` `+flags); !strings.HasPrefix(out, "Snapshot saved at "+ours.dir+"/"+name+"\n") {
			t.Errorf("snapshot save %s: %q", flags, out)
		}
		path := filepath.Join(ours.dir, name)
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		sizes[name] = info.Size()
		must(ours, `snapshot verify $DIR/`+name)
		must(ours, `check $DIR/`+name)
		if hash, _, _ := strings.Cut(must(ours, `hashkv $DIR/`+name), ","); hash != want {
			t.Errorf("%s: hash %s, want %s", name, hash, want)
		}
		must(ours, `snapshot restore $DIR/`+name+` --bump-revision 0 --data-dir $DIR/ours-`+name)
		if strings.Contains(flags, "--compress") {
			decompress(t, path)
		}
		must(theirs, `snapshot restore $DIR/`+name+` --data-dir $DIR/theirs-`+name)
		for _, dir := range []string{"ours-", "theirs-"} {
			if hash, _, _ := strings.Cut(must(theirs, `hashkv $DIR/`+dir+name+`/member/snap/db`), ","); hash != want {
				t.Errorf("%s%s: hash %s, want %s", dir, name, hash, want)
			}
		}
	}
	if sizes["compact"] >= sizes["plain"]/2 || sizes["compressed"] >= sizes["plain"]/2 || sizes["both"] > sizes["compressed"] {
		t.Errorf("compressed or compact snapshots are not smaller than the plain one: %v", sizes)
	}
}

// decompress does the same as zstd -d.
func decompress(t *testing.T, path string) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	reader, err := zstd.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	plain, err := os.Create(path + ".plain")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := reader.WriteTo(plain); err != nil {
		t.Fatal(err)
	}
	if err := plain.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(plain.Name(), path); err != nil {
		t.Fatal(err)
	}
}

// TestDefragProgress checks that --progress prints the phases on stderr, and that stdout equals that of etcdctl. For a
// member of etcd, which does not report its progress, it prints nothing.
func TestDefragProgress(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		start starter
		tells bool
	}{{startEtcd, false}, {startUpkeep, true}} {
		at := freeAddresses(t, 1)
		stop := c.start(t, at)
		s := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+at.endpoints())
		value := strings.Repeat("v", 1<<20)
		for range 8 {
			s.run(step{args: `put k`, stdin: value})
		}
		st := step{args: `defrag --progress --command-timeout 30s`}
		var r result
		for range 20 { // the defragmentation of a small file may end before the first progress request
			if r = s.run(st); r.code != 0 || !c.tells || r.stderr != "" {
				break
			}
		}
		if m := s.masked(st, r); m.code != 0 || m.stdout != "Finished defragmenting etcd member["+at.client[0]+"]. took <took>\n" {
			t.Errorf("%s", m)
		}
		told := strings.HasPrefix(logLine.ReplaceAllString(r.stderr, ""), at.client[0]+": ")
		if told != c.tells {
			t.Errorf("progress of a member: %v, want %v; stderr %q", told, c.tells, r.stderr)
		}
		stop()
	}
}
