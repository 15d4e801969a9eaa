//go:build linux

package badinput

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// killedMember is the data of a killed member, with the number of keys that had been acknowledged.
type killedMember struct {
	dir, peerURL string
	keys         int
}

// newKilledMember creates a database with every kind of record: revisions, deletions, leases, members and a compaction.
func newKilledMember(t *testing.T) killedMember {
	t.Helper()
	p := killedMember{dir: filepath.Join(t.TempDir(), "data"), peerURL: peerURL(t), keys: 200}
	m := proc.Single(t, upkeep(t), p.dir, p.peerURL)
	client := m.Client()
	for i := range p.keys {
		put(t, client, fmt.Sprintf("key-%03d", i), strings.Repeat("v", 100+i))
	}
	lease, err := client.Grant(t.Context(), 3600)
	check(t, err)
	_, err = client.Put(t.Context(), "leased", "v", clientv3.WithLease(lease.ID))
	check(t, err)
	_, err = client.Delete(t.Context(), "leased")
	check(t, err)
	resp, err := client.Get(t.Context(), "key-", clientv3.WithPrefix())
	check(t, err)
	_, err = client.Compact(t.Context(), resp.Header.Revision, clientv3.WithCompactPhysical())
	check(t, err)
	m.Kill()
	return p
}

// copy returns a copy that a test may damage. Log files are copied as sparse files, because they end in megabytes of
// zeros.
func (p killedMember) copy(t *testing.T) killedMember {
	t.Helper()
	to := filepath.Join(t.TempDir(), "data")
	check(t, filepath.WalkDir(p.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(p.dir, path)
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		}
		in, err := os.Open(path)
		if err != nil {
			return err
		}
		defer in.Close()
		info, err := in.Stat()
		if err != nil {
			return err
		}
		head, err := io.ReadAll(io.LimitReader(in, 1<<20))
		if err != nil {
			return err
		}
		copied := filepath.Join(to, rel)
		if err := os.WriteFile(copied, head, 0o600); err != nil {
			return err
		}
		return os.Truncate(copied, info.Size())
	}))
	p.dir = to
	return p
}

func (p killedMember) db() string { return filepath.Join(p.dir, "member", "snap", "db") }
func (p killedMember) log() string {
	return filepath.Join(p.dir, "member", "wal", "0000000000000000-0000000000000000.wal")
}

// start runs the member until it serves clients or ends on its own.
func (p killedMember) start(t *testing.T) (m *proc.Member, serves bool) {
	t.Helper()
	m = proc.Prepare(t, upkeep(t), "m0", p.dir, p.peerURL)
	m.Launch()
	exited := m.Exited()
	wait.Until(t, "the member to serve or to end", func() bool {
		select {
		case <-exited:
			return true
		default:
			serves = strings.Contains(m.Output(), "ready to serve client requests")
			return serves
		}
	})
	return m, serves
}

// checkRefuses checks that the member does not start and prints a message that matches want.
func (p killedMember) checkRefuses(t *testing.T, want ...string) {
	t.Helper()
	m, serves := p.start(t)
	if serves {
		t.Fatalf("the member started with damaged data:\n%s", m.Output())
	}
	ended{m.WaitExit(), m.Output()}.says(t, 1, want...)
}

// checkStarts checks that the member starts and has all acknowledged keys.
func (p killedMember) checkStarts(t *testing.T, want ...string) {
	t.Helper()
	m, serves := p.start(t)
	if !serves {
		t.Fatalf("the member did not start:\n%s", m.Output())
	}
	mustMatch(t, m.Output(), want...)
	p.checkKeys(t, m)
	m.Kill()
}

func (p killedMember) checkKeys(t *testing.T, m *proc.Member) {
	t.Helper()
	resp, err := m.Client().Get(t.Context(), "key-", clientv3.WithPrefix())
	check(t, err)
	for i, kv := range resp.Kvs {
		if string(kv.Key) != fmt.Sprintf("key-%03d", i) || string(kv.Value) != strings.Repeat("v", 100+i) {
			t.Errorf("%s has the wrong value", kv.Key)
		}
	}
	if len(resp.Kvs) != p.keys {
		t.Errorf("found %d keys of %d", len(resp.Kvs), p.keys)
	}
}

// endOfLog returns the offset after the last record.
func endOfLog(t *testing.T, path string) int64 {
	t.Helper()
	end := int64(len(bytes.TrimRight(memberfiles.Read(t, path), "\x00")))
	return (end + 7) &^ 7
}

func overwrite(t *testing.T, path string, offset int64, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	check(t, err)
	_, err = f.WriteAt(data, offset)
	check(t, err)
	check(t, f.Close())
}

// flip inverts one bit, and returns a function that restores it.
func flip(t *testing.T, path string, offset int64, bit int) func() {
	t.Helper()
	f, err := os.Open(path)
	check(t, err)
	b := make([]byte, 1)
	_, err = f.ReadAt(b, offset)
	check(t, err)
	check(t, f.Close())
	overwrite(t, path, offset, []byte{b[0] ^ 1<<bit})
	return func() { overwrite(t, path, offset, b) }
}

// TestDamagedLog checks two kinds of damage. Damage that a crash can cause is repaired and logged. With any other
// damage, the member must refuse to start and change nothing. Its error must name the file and the offset, and say how
// to recover.
func TestDamagedLog(t *testing.T) {
	t.Parallel()
	original := newKilledMember(t)
	t.Run("torn tail", func(t *testing.T) {
		p := original.copy(t)
		torn := binary.LittleEndian.AppendUint64(nil, 400)
		overwrite(t, p.log(), endOfLog(t, p.log()), append(torn, 8, 2, 16, 77, 26))
		p.checkStarts(t, `repaired the log.*offset \d+.*the original is .*\.wal\.broken`)
		if _, err := os.Stat(p.log() + ".broken"); err != nil {
			t.Error(err)
		}
		p.checkStarts(t)
	})
	t.Run("flipped bit", func(t *testing.T) {
		p := original.copy(t)
		back := flip(t, p.log(), endOfLog(t, p.log())/2, 3)
		for range 2 {
			p.checkRefuses(t, `/0000000000000000-0000000000000000\.wal is corrupt at offset \d+: `, `remove the member .*add it again.* restore .*snapshot`)
		}
		back()
		p.checkStarts(t)
	})
	t.Run("hole", func(t *testing.T) {
		p := original.copy(t)
		overwrite(t, p.log(), endOfLog(t, p.log())/2&^511, make([]byte, 512))
		p.checkRefuses(t, `\.wal is corrupt at offset \d+: `, `remove the member`)
	})
	t.Run("cut off", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.Truncate(p.log(), endOfLog(t, p.log())/2))
		p.checkRefuses(t, `member/snap/db.*applied up to index \d+.*/member/wal ends at \d+`, `restore a snapshot or remove and re-add`)
	})
	t.Run("empty", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.Truncate(p.log(), 0))
		p.checkRefuses(t, `member/wal`, `remove the member|re-add the member`)
	})
	t.Run("gone", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.RemoveAll(filepath.Dir(p.log())))
		p.checkRefuses(t, `member/snap/db.*no log in .*/member/wal`, `restore a snapshot`)
	})
	t.Run("any bit", func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		end := endOfLog(t, original.log())
		withoutDB := func() killedMember { // so that all served data comes from the log
			p := original.copy(t)
			check(t, os.Remove(p.db()))
			return p
		}
		p := withoutDB()
		for range 12 {
			at := random.Int64N(end + 64)
			back := flip(t, p.log(), at, random.IntN(8))
			m, serves := p.start(t)
			if !serves {
				ended{m.WaitExit(), m.Output()}.says(t, 1, `/0000000000000000-0000000000000000\.wal is corrupt at offset \d+|member/wal`)
				back()
				continue
			}
			// The member has started, so the flipped bit was between two records, or it looked like a torn write at the
			// end of the log. Only a torn write may remove data.
			if at < end-1024 {
				p.checkKeys(t, m)
			}
			m.Kill()
			p = withoutDB()
		}
		p.checkStarts(t)
	})
}

// damageFreeList writes a free list to the database, and then changes the type of its page. Databases with a free list
// are common: bbolt writes it by default, and so does etcd on some systems.
func damageFreeList(t *testing.T, path string) {
	t.Helper()
	db, err := bolt.Open(path, 0o600, nil)
	check(t, err)
	pageSize := db.Info().PageSize
	check(t, db.Close())
	data, err := os.ReadFile(path)
	check(t, err)
	const kind, freeList, leaf = 8, 0x10, 0x02 // offset of the page type in the header, and the values for a free list and a leaf
	for page := data; len(page) >= pageSize; page = page[pageSize:] {
		if page[kind] == freeList {
			page[kind] = leaf
		}
	}
	check(t, os.WriteFile(path, data, 0o600))
}

// TestDamagedDatabase checks that the message about a damaged file names the file and says how to recover. The member
// must never panic.
func TestDamagedDatabase(t *testing.T) {
	t.Parallel()
	original := newKilledMember(t)
	const remedy = `rebuilding it from the log`
	t.Run("gone", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.Remove(p.db()))
		p.checkStarts(t) // the log still has all entries
	})
	t.Run("cut off", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.Truncate(p.db(), 6*4096))
		p.checkStarts(t, `member/snap/db: the file has \d+ bytes.*cut off`, remedy)
		p.checkStarts(t)
	})
	t.Run("cut short", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.Truncate(p.db(), 1000))
		p.checkStarts(t, `member/snap/db: the file has only 1000 bytes`, remedy)
	})
	t.Run("something else", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.WriteFile(p.db(), bytes.Repeat([]byte("not a database. "), 4096), 0o600))
		p.checkStarts(t, `member/snap/db: neither meta page is valid`, remedy)
	})
	t.Run("a directory", func(t *testing.T) {
		p := original.copy(t)
		check(t, os.Remove(p.db()))
		check(t, os.Mkdir(p.db(), 0o700))
		p.checkRefuses(t, `member/snap/db is not a regular file`)
	})
	t.Run("list of free pages", func(t *testing.T) {
		p := original.copy(t)
		damageFreeList(t, p.db())
		run(t, upkeepctl(t), "check", p.db()).says(t, 1, `free list: page \d+, where it should be, holds something else`, `the data is sound`)
		p.checkStarts(t)
		run(t, upkeepctl(t), "check", p.db()).says(t, 0, `is sound`)
	})
	t.Run("position lost", func(t *testing.T) {
		p := original.copy(t)
		data, err := os.ReadFile(p.db())
		check(t, err)
		check(t, os.WriteFile(p.db(), bytes.ReplaceAll(data, []byte(schema.MetaConsistentIndex), []byte("consistent_indey")), 0o600))
		p.checkStarts(t, `member/snap/db cannot be used: it holds data, but not up to which entry of the log`, remedy)
	})
	t.Run("position wrong", func(t *testing.T) {
		p := original.copy(t)
		// This start begins a new term, in which only a few entries are written. The index that the test reduces below
		// therefore belongs to an entry of the previous term.
		m, serves := p.start(t)
		if !serves {
			t.Fatal(m.Output())
		}
		put(t, m.Client(), "key-000", strings.Repeat("v", 100))
		m.Stop()
		check(t, os.Remove(p.db()+".seal")) // as after a crash; the seal would show the damage first
		data, err := os.ReadFile(p.db())
		check(t, err)
		const name = schema.MetaConsistentIndex
		for at := 0; ; {
			next := bytes.Index(data[at:], []byte(name))
			if next < 0 {
				break
			}
			at += next + len(name) // the value follows its key
			if index := binary.BigEndian.Uint64(data[at:]); index > 100 && index < 1000 {
				binary.BigEndian.PutUint64(data[at:], index-50)
			}
		}
		check(t, os.WriteFile(p.db(), data, 0o600))
		p.checkStarts(t, `member/snap/db is applied up to index \d+ of term 3, but that entry of its log .* is of term 2`, remedy)
	})
	t.Run("page of zeroes", func(t *testing.T) {
		p := original.copy(t)
		info, err := os.Stat(p.db())
		check(t, err)
		for page := int64(2); page < 12 && page*4096 < info.Size(); page++ {
			overwrite(t, p.db(), page*4096, make([]byte, 4096))
		}
		p.checkStarts(t, `member/snap/db: page \d+`, remedy)
	})
	t.Run("any bit", func(t *testing.T) {
		random := rand.New(rand.NewPCG(2, 3))
		p := original.copy(t)
		data, err := os.ReadFile(p.db())
		check(t, err)
		for i := range 24 {
			at := random.IntN(len(data))
			for data[at] == 0 {
				at = random.IntN(len(data))
			}
			if i%2 == 0 { // damage the header of a page
				at = at&^4095 + random.IntN(16)
			}
			back := flip(t, p.db(), int64(at), random.IntN(8))
			m, serves := p.start(t)
			if !serves {
				e := ended{m.WaitExit(), m.Output()}
				e.says(t, 1, `member/snap/db`)
				back()
				continue
			}
			// The flipped bit is in a key or a value, for which bbolt has no checksums. Reading may fail, but must not
			// panic.
			client := m.Client()
			_, _ = client.Get(t.Context(), "", clientv3.WithFromKey())
			_, _ = client.HashKV(t.Context(), m.ClientURL, 0)
			_, _ = client.Put(t.Context(), "key-000", "w", clientv3.WithPrevKV())
			_, _ = client.Delete(t.Context(), "key-", clientv3.WithPrefix(), clientv3.WithPrevKV())
			m.Stop()
			noPanic(t, m.Output())
			if t.Failed() {
				t.Fatalf("bit at %d:\n%s", at, m.Output())
			}
			p = original.copy(t)
		}
	})
}

// TestDamageWhileRunning damages the database of a lone member that runs. As soon as a read meets the damage, the
// process starts the member again, and rebuilds the database from the log.
func TestDamageWhileRunning(t *testing.T) {
	t.Parallel()
	p := killedMember{dir: filepath.Join(t.TempDir(), "data"), peerURL: peerURL(t)}
	m := proc.Single(t, upkeep(t), p.dir, p.peerURL)
	client := m.Client()
	// The value is so large that the bucket gets its own pages. bbolt stores a small bucket in the page of its parent,
	// which every commit writes to a new place. The damage below could then hit an outdated copy.
	put(t, client, "large", strings.Repeat("x", 8<<10))
	put(t, client, "rotten-key", "v")
	key := []byte("rotten-key")
	backup, err := client.Snapshot(t.Context()) // the snapshot commits all pending writes to the file first
	check(t, err)
	_, err = io.Copy(io.Discard, backup)
	check(t, err)
	data, err := os.ReadFile(p.db())
	check(t, err)
	for at := bytes.Index(data, key); at >= 0; {
		overwrite(t, p.db(), int64(at-2), []byte{0xff}) // damages the protobuf tag in front of the key
		next := bytes.Index(data[at+1:], key)
		if next < 0 {
			break
		}
		at += 1 + next
	}
	_, _ = client.Get(t.Context(), "rotten-key") // it fails, unless the client repeats it until after the repair
	m.WaitOutput("rebuilding it from the log")
	mustMatch(t, m.Output(), `rebuilding it from the log.*member/snap/db cannot be used: .*does not match its checksum`)
	if got := get(t, m.Client(), "rotten-key"); got != "v" {
		t.Errorf("rotten-key is %q", got)
	}
	if got := get(t, m.Client(), "large"); len(got) != 8<<10 {
		t.Errorf("large has %d bytes", len(got))
	}
}

// TestSnapshotRecords checks that a start needs none of raft's own snapshot files, and that the database can be rebuilt
// even from log entries before the last raft snapshot.
func TestSnapshotRecords(t *testing.T) {
	t.Parallel()
	p := killedMember{dir: filepath.Join(t.TempDir(), "data"), peerURL: peerURL(t), keys: 60}
	m := proc.Single(t, upkeep(t), p.dir, p.peerURL, "--snapshot-count=10")
	for i := range p.keys {
		put(t, m.Client(), fmt.Sprintf("key-%03d", i), strings.Repeat("v", 100+i))
	}
	m.WaitOutput("saved snapshot")
	m.Kill()
	// The kill may interrupt the next snapshot. List omits its temporary file, which can be empty.
	dir := filepath.Dir(p.db())
	names, err := snapfile.List(vfs.OS{}, dir)
	check(t, err)
	if len(names) == 0 {
		t.Fatal("the member has written no .snap file")
	}
	for i, name := range names {
		path := filepath.Join(dir, name)
		if i%2 == 0 {
			check(t, os.Truncate(path, 10))
		} else {
			flip(t, path, 20, 1)
		}
	}
	p.checkStarts(t)
	check(t, os.Remove(p.db()))
	p.checkStarts(t, `database file .*member/snap/db\) of the backend is missing, and the log .* starts behind index \d+`, `rebuilding it from the log`)
	p.checkStarts(t)
}
