package ctl

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

func TestSnapshot(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	at, theirs, ours, _ := bothTools(t)
	one, all := `--endpoints=`+at.client[0]+` `, `--endpoints=`+at.endpoints()+` `
	compareReads(t, theirs, ours, lines(one+`snapshot save`, one+`snapshot save a b`, one+`snapshot save $DIR/db`,
		one+`snapshot save $DIR/db2 -w json`, one+`snapshot save $DIR/db3 -w bogus`, one+`snapshot save /nonexistent/db`,
		`--endpoints=127.0.0.1:1 --command-timeout 300ms snapshot save $DIR/x.db`))
	compareReads(t, theirs, ours, []step{{args: all + `snapshot save $DIR/all.db`, asEtcdctl: true}})
	for _, s := range []*session{theirs, ours} {
		left, err := os.ReadDir(s.dir)
		if err != nil || len(left) != 2 {
			t.Errorf("%s left the files %v (%v)", s.program, left, err)
		}
	}

	// Give each tool its own copies of the files, with the same names.
	file := filepath.Join(ours.dir, "db")
	theirs, ours = newSession(t, proc.Peer(t, "etcdutl")), newSession(t, upkeepctl)
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	damaged := bytes.Clone(content)
	damaged[9000] ^= 0xff
	for name, content := range map[string][]byte{"db": content, "damaged": damaged, "raw": content[:len(content)-32]} {
		for _, s := range []*session{theirs, ours} {
			if err := os.WriteFile(filepath.Join(s.dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	restore := `snapshot restore $DIR/db --bump-revision 0 --data-dir $DIR/`
	two := ` --name m1 --initial-cluster m0=http://127.0.0.1:1,m1=http://127.0.0.1:2 --initial-advertise-peer-urls http://127.0.0.1:2`
	compareReads(t, theirs, ours, slices.Concat(
		formats(`snapshot status $DIR/raw`, `hashkv $DIR/raw`)[:6], formats(`hashkv $DIR/raw`)[:6],
		lines(`snapshot status`, `snapshot status /nonexistent`, `hashkv /nonexistent`, `hashkv $DIR/raw --rev 2`, `hashkv $DIR/raw --rev 99`,
			`snapshot restore`, `snapshot restore a b`, `snapshot restore /nonexistent --data-dir $DIR/none`, restore+`x --bump-revision 3`,
			restore+`x --mark-compacted`, restore+`x --name foo`, restore+`x --wal-dir $DIR`,
			restore+`x --initial-advertise-peer-urls http://127.0.0.1:9999`,
			restore+`one`, restore+`one`, restore+`two --initial-cluster-token other --initial-memory-map-size 1000000 --timeout 3s`+two,
			`--timeout 1s snapshot status $DIR/db`, `version`, `snapshot status $DIR/db --timeout 1s`, `hashkv $DIR/raw --timeout 1s`, `-w json snapshot status $DIR/db`,
			restore+`walled --wal-dir $DIR/wals`, `snapshot status $DIR/two/member/snap/db`, `hashkv $DIR/two/member/snap/db`, restore+`bumped --bump-revision 1000 --mark-compacted`, `hashkv $DIR/one/member/snap/db`,
			`snapshot status $DIR/one/member/snap/db`, `defrag --data-dir $DIR/one`, `defrag --data-dir /nonexistent`,
			`snapshot restore $DIR/raw --data-dir $DIR/raw1`,
			`snapshot restore $DIR/raw --data-dir $DIR/raw1 --skip-hash-check --bump-revision 0`,
			`snapshot restore $DIR/damaged --data-dir $DIR/damaged1`),
		lines(`migrate --data-dir $DIR/one --target-version 3.4`, `migrate --data-dir $DIR/one --target-version 4.0`,
			`migrate --data-dir $DIR/one --target-version x`, `migrate --data-dir $DIR/one --target-version 3.8`,
			`migrate --data-dir $DIR/one --target-version 3.6 --timeout 1s`, `migrate --data-dir $DIR/one --target-version 3.5 --force`,
			`migrate --data-dir $DIR/one --target-version 3.7`, `defrag --data-dir $DIR/one --timeout 1s`,
			`hashkv $DIR/one/member/snap/db`, `snapshot status $DIR/one/member/snap/db`),
		usages(`hashkv`, `hashkv a b`, `completion`, `completion foo`),
	))
	checkOwnFileCommands(t, ours)
	startRestored(t, ours)
}

// TestFilesOfUpkeep checks that the output of etcdutl is the same for files written by Upkeep and by etcd.
func TestFilesOfUpkeep(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	two := ` --name m1 --initial-cluster m0=http://127.0.0.1:1,m1=http://127.0.0.1:2 --initial-advertise-peer-urls http://127.0.0.1:2`
	script := slices.Concat(
		formats(`snapshot status $DIR/db`, `hashkv $DIR/raw`, `hashkv $DIR/raw --rev 2`),
		lines(`snapshot restore $DIR/raw --data-dir $DIR/raw1`, `snapshot restore $DIR/raw --data-dir $DIR/raw1 --skip-hash-check --timeout 3s`,
			`snapshot restore $DIR/db --data-dir $DIR/one --bump-revision 1000 --mark-compacted`, `snapshot restore $DIR/db --data-dir $DIR/one`,
			`snapshot restore $DIR/db --data-dir $DIR/two --wal-dir $DIR/wal --initial-cluster-token other --initial-memory-map-size 1000000`+two,
			`hashkv $DIR/one/member/snap/db`, `hashkv $DIR/two/member/snap/db`, `defrag --data-dir $DIR/one`, `hashkv $DIR/one/member/snap/db`,
			`migrate --data-dir $DIR/one --target-version 3.6`, `migrate --data-dir $DIR/one --target-version 3.5 --force`,
			`snapshot status $DIR/one/member/snap/db`, `defrag --data-dir $DIR/m0`, `hashkv $DIR/m0/member/snap/db --timeout 1s`,
			`migrate --data-dir $DIR/m0 --target-version 3.6`, `migrate --data-dir $DIR/m0 --target-version 3.7`))
	at := freeAddresses(t, 1)
	var results [2][]result
	for i, server := range []string{proc.Peer(t, "etcd"), proc.Build(t, "upkeep")} {
		s := newSession(t, proc.Peer(t, "etcdutl"))
		c := startCluster(t, server, at)
		ctl := newSession(t, proc.Peer(t, "etcdctl"), "ETCDCTL_ENDPOINTS="+at.endpoints())
		for _, line := range []string{`put a 1`, `put b 2`, `put a 3`, `del b`, `snapshot save ` + filepath.Join(s.dir, "db")} {
			ctl.run(step{args: line})
		}
		c.Stop()
		content, err := os.ReadFile(filepath.Join(s.dir, "db"))
		if err == nil {
			err = os.WriteFile(filepath.Join(s.dir, "raw"), content[:len(content)-32], 0o600)
		}
		if err == nil {
			err = os.CopyFS(filepath.Join(s.dir, "m0"), os.DirFS(c.Members[0].DataDir))
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, st := range script {
			results[i] = append(results[i], maskFile(s.masked(st, s.run(st))))
		}
	}
	compared.note(onUpkeep, "etcdutl", script)
	for i, st := range script {
		report(t, st, "etcdutl on Upkeep's files", results[0][i], results[1][i])
	}
}

// checkOwnFileCommands checks the file commands that exist only in upkeepctl.
func checkOwnFileCommands(t *testing.T, s *session) {
	expect := func(args string, code int, stdout string) {
		t.Helper()
		r := s.run(step{args: args})
		if r.code != code || s.mask(r.stdout) != stdout {
			t.Errorf("%s: %s", args, r)
		}
	}
	expect(`snapshot verify $DIR/db`, 0, "<DIR>/db is a complete snapshot of revision 4\n")
	expect(`snapshot verify $DIR/damaged`, 1, "")
	expect(`snapshot verify $DIR/raw`, 1, "")
	expect(`check $DIR/db`, 0, "<DIR>/db is sound\n")
	expect(`check $DIR/nothing`, 1, "")
	expect(`snapshot restore $DIR/db --data-dir $DIR/past --to-revision 3 --bump-revision 0`, 0, "")
	past := s.run(step{args: `snapshot status $DIR/past/member/snap/db -w json`})
	if past.code != 0 || !strings.Contains(past.stdout, `"revision":3,"totalKey":2,`) {
		t.Errorf("want revision 3 with the keys a and b: %s", past)
	}
	expect(`snapshot restore $DIR/db --data-dir $DIR/future --to-revision 99`, 1, "")
}

// startRestored starts etcd on a data directory that upkeepctl has restored at an older revision.
func startRestored(t *testing.T, s *session) {
	peerURL := "http://" + ports.Address(t)
	s.each(`snapshot restore $DIR/db --data-dir $DIR/run --to-revision 3 --name m0 --initial-cluster m0=` + peerURL +
		` --initial-advertise-peer-urls ` + peerURL)
	m := proc.Single(t, proc.Peer(t, "etcd"), filepath.Join(s.dir, "run"), peerURL)
	got := s.run(step{args: `--endpoints=` + m.ClientURL + ` get '' --prefix`})
	if got.stdout != "a\nvalue\nb\nvalue\n" {
		t.Errorf("restored to revision 3: %s", got)
	}
}
