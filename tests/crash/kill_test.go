package crash

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const childEnv = "UPKEEP_TEST_CRASH_MEMBER"

// killed is a member reduced to its files: a log, a database, and a directory for state transfers. Entry i of the log
// is a put that creates revision i+1.
type killed struct {
	t    *testing.T
	dir  string
	log  *wal.WAL
	db   *backend.Backend
	next uint64 // index of the next entry
}

func (k *killed) snap(name string) string { return filepath.Join(k.dir, "snap", name) }

func key(index uint64) []byte {
	return revision.AppendKey(nil, revision.Revision{Main: int64(index) + 1}, false)
}

func valueAt(index uint64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, index*0x9e3779b97f4a7c15), 1+int(index%40))
}

// open starts the member as server/cluster/boot does. It finishes an interrupted state transfer and applies the entries
// that the database lacks.
func open(t *testing.T, dir string) *killed {
	k := &killed{t: t, dir: dir}
	must(t, os.MkdirAll(k.snap(""), 0o700))
	var err error
	k.db, err = backend.Open(backend.Config{Path: k.snap("db"), BatchInterval: time.Millisecond, BatchLimit: 100})
	must(t, err)
	walDir := filepath.Join(dir, "wal")
	if found, err := wal.Exists(vfs.OS{}, walDir); err != nil || !found {
		must(t, errors.Join(err, wal.Bootstrap(vfs.OS{}, walDir, &walpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(1))},
			wal.BootstrapState{})))
	}
	var rec *wal.Recovered
	k.log, rec, err = wal.Open(vfs.OS{}, walDir, wal.Options{SegmentBytes: 64 << 10})
	must(t, err)
	wanted := rec.Snapshot.GetIndex()
	applied, _ := k.db.Durable()
	if applied < wanted {
		received := k.snap(transport.SnapshotFile(wanted))
		if err := k.db.Replace(context.Background(), received); err != nil {
			t.Fatalf("the log starts after index %d, but the database is applied only up to %d: %v", wanted, applied, err)
		}
		if applied, _ = k.db.Durable(); applied != wanted {
			t.Fatalf("the received database is applied up to %d, want %d", applied, wanted)
		}
	}
	k.next = wanted + uint64(len(rec.Entries)) + 1
	if applied >= k.next {
		t.Fatalf("the database is applied up to %d, but the log ends at %d", applied, k.next-1)
	}
	for _, e := range rec.Entries {
		if e.GetIndex() > applied {
			k.apply(k.db, e.GetIndex())
		}
	}
	return k
}

func (k *killed) apply(db *backend.Backend, index uint64) {
	batch := db.Begin()
	batch.Append(key(index), valueAt(index))
	batch.Commit(index, 1)
}

// write appends some entries to the log and applies them.
func (k *killed) write(n uint64) {
	var ents []*raftpb.Entry
	for i := range n {
		ents = append(ents, &raftpb.Entry{Term: new(uint64(1)), Index: new(k.next + i), Data: valueAt(k.next + i)})
	}
	k.t.Helper()
	hs := &raftpb.HardState{Term: new(uint64(1)), Vote: new(uint64(1)), Commit: new(k.next + n - 1)}
	must(k.t, k.log.Append(hs, ents, nil))
	must(k.t, k.log.Sync())
	for i := range n {
		k.apply(k.db, k.next+i)
	}
	k.next += n
	fmt.Println("acknowledged", k.next-1)
}

// record writes a snapshot record with the index of the last entry that the database on disk contains. The log may then
// drop the entries up to this index.
func (k *killed) record() {
	if durable, _ := k.db.Durable(); durable > 0 {
		must(k.t, k.log.Append(nil, nil, &walpb.Snapshot{Index: new(durable), Term: new(uint64(1))}))
		must(k.t, k.log.Sync())
		must(k.t, k.log.Release(durable))
	}
}

// transfer receives the state of a leader that is ahead by the given number of entries.
func (k *killed) transfer(ahead uint64) {
	target := k.next - 1 + ahead
	part := k.snap("leader.part")
	image, err := k.db.Snapshot(context.Background())
	must(k.t, err)
	f, err := os.Create(part)
	must(k.t, err)
	_, err = image.WriteTo(f)
	must(k.t, errors.Join(err, f.Close(), image.Close()))
	leader, err := backend.Open(backend.Config{Path: part})
	must(k.t, err)
	applied, _ := leader.Durable()
	for i := applied + 1; i <= target; i++ {
		k.apply(leader, i)
	}
	must(k.t, leader.Close())
	received := k.snap(transport.SnapshotFile(target))
	must(k.t, os.Rename(part, received))
	must(k.t, vfs.OS{}.SyncDir(k.snap("")))
	fmt.Println("received")
	must(k.t, k.log.Append(&raftpb.HardState{Term: new(uint64(1)), Vote: new(uint64(1)), Commit: new(target)}, nil,
		&walpb.Snapshot{Index: new(target), Term: new(uint64(1))}))
	must(k.t, k.log.Sync())
	fmt.Println("acknowledged", target) // from now on, the leader may rely on the transfer
	must(k.t, k.db.Replace(context.Background(), received))
	must(k.t, k.log.Release(target))
	k.next = target + 1
	fmt.Println("installed")
}

// TestMemberChild is not a test. It is the process that TestKilledMember kills.
func TestMemberChild(t *testing.T) {
	dir := os.Getenv(childEnv)
	if dir == "" {
		t.Skip("runs only as a child process")
	}
	k := open(t, dir)
	go func() {
		for {
			// A state transfer cancels a running defragmentation. That is not a failure.
			if _, err := k.db.Defrag(context.Background(), backend.DefragOptions{}); err == nil {
				fmt.Println("swapped")
			}
		}
	}()
	for {
		switch rand.IntN(150) {
		case 0:
			k.transfer(uint64(1 + rand.IntN(50)))
		case 1, 2:
			k.record()
		default:
			k.write(uint64(1 + rand.IntN(10)))
		}
	}
}

// TestKilledMember repeatedly kills a process that writes, defragments and installs state transfers. Most kills happen
// within microseconds of one of these steps. After each kill, everything that was acknowledged must still exist.
func TestKilledMember(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	var dir string
	counts := map[string]int{}
	end := time.Now().Add(longrun.Length(t, 0))
	steps, rounds := []string{"acknowledged", "received", "swapped", "installed"}, 0
	for ; rounds < 4*len(steps) || time.Now().Before(end); rounds++ {
		if rounds%8 == 0 {
			dir = t.TempDir() // starts over before the database is large enough to slow down the test
		}
		acknowledged := runAndKill(t, dir, steps[rounds%len(steps)], counts)
		must(t, checkFiles(databaseOf(dir)))
		k := open(t, dir)
		if k.next <= acknowledged {
			t.Fatalf("round %d: the log ends at %d, but entry %d was acknowledged", rounds, k.next-1, acknowledged)
		}
		must(t, k.db.Flush(context.Background()))
		view := k.db.View()
		for i := uint64(1); i < k.next; i++ {
			if !bytes.Equal(view.Get(key(i)), valueAt(i)) {
				t.Fatalf("round %d: entry %d is missing from the database, although entries up to %d were acknowledged", rounds, i, acknowledged)
			}
		}
		view.Close()
		must(t, k.log.Close())
		must(t, k.db.Close())
	}
	t.Logf("killed %d processes; steps seen: %v", rounds, counts)
}

func databaseOf(dir string) string { return filepath.Join(dir, "snap", "db") }

// checkFiles runs the database checker and returns the problems as an error.
func checkFiles(path string) error {
	problems, err := backend.Check(context.Background(), path)
	if err == nil && len(problems) > 0 {
		err = fmt.Errorf("%s: %v", path, problems)
	}
	return err
}

// runAndKill starts the child process and kills it shortly after it has completed one to three steps of the kind
// last. It returns the last entry that the child acknowledged.
func runAndKill(t *testing.T, dir, last string, counts map[string]int) (acknowledged uint64) {
	child := exec.Command(os.Args[0], "-test.run=^TestMemberChild$")
	child.Env = append(os.Environ(), childEnv+"="+dir)
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	must(t, err)
	must(t, child.Start())
	stuck := time.AfterFunc(2*time.Minute, func() { _ = child.Process.Kill() })
	defer stuck.Stop()
	left, dying := 1+rand.IntN(3), false
	for lines := bufio.NewScanner(out); lines.Scan(); {
		word, number, _ := strings.Cut(lines.Text(), " ")
		counts[word]++
		switch word {
		case "received", "installed", "swapped":
		case "acknowledged":
			fmt.Sscan(number, &acknowledged)
		default:
			t.Errorf("unexpected output of the child process: %q", lines.Text())
			last = word
		}
		if word == last && !dying {
			if left--; left <= 0 {
				dying = true
				time.AfterFunc(time.Duration(rand.IntN(2000))*time.Microsecond, func() { _ = child.Process.Kill() })
			}
		}
	}
	_ = child.Wait()
	if !dying {
		t.Fatalf("the process did not complete the step %q often enough", last)
	}
	return acknowledged
}
