package crash

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/snapshot"
)

const choicesPerCut = 12

// everyCut simulates a power cut after each recorded disk operation, with several possible outcomes for each. It calls
// the function check with each resulting disk, and with the number of test steps that had been acknowledged before the
// cut. If one of these steps is missing on the disk, check must return an error.
//
// The function acknowledged returns the number of acknowledged steps after the given number of disk operations.
func everyCut(t *testing.T, y *tally, disk *Recorder, run uint64, acknowledged func(at int) int,
	check func(left vfs.FS, acknowledged int) error) {
	t.Helper()
	for cuts := disk.Cuts(); cuts.Next(); {
		for choice := range uint64(choicesPerCut) {
			if choice > 1 {
				choice += run * 1000
			}
			want := acknowledged(cuts.At())
			left := y.disk(cuts, choice, run, want)
			if left == nil {
				continue
			}
			if err := check(left, want); err != nil {
				t.Fatalf("run %d, power cut after operation %d, choice %d: %v\nbefore the cut:\n%s", run, cuts.At(), choice, err,
					cuts.Recent(20))
			}
		}
	}
}

// acknowledgedAt returns a function that counts the steps that had been acknowledged before a power cut. moments[i] is
// the number of disk operations before the acknowledgment of step i.
func acknowledgedAt(moments []int) func(at int) int {
	return func(at int) (n int) {
		for n < len(moments) && moments[n] <= at {
			n++
		}
		return n
	}
}

// TestSnapFiles writes and purges .snap files. After a power cut, the newest acknowledged file must exist, and every
// file with the name of a snapshot must be complete.
func TestSnapFiles(t *testing.T) {
	const dir = "data/member/snap"
	disks := newTally()
	for run := range uint64(5) {
		seed := firstSeed(t) + run
		rng := rand.New(rand.NewPCG(seed, 3))
		disk := recorderWith(t, dir)
		var done []int
		for n := range uint64(7) {
			s := &snapfile.Snapshot{Term: 1 + n/3, Index: 10 * (n + 1), ConfState: &raftpb.ConfState{Voters: []uint64{1}}}
			for id := range uint64(1 + rng.IntN(20)) {
				s.Members = append(s.Members, snapfile.Member{ID: id + 1, Name: "m", PeerURLs: []string{"http://a:1"}})
			}
			_, err := snapfile.Write(disk, dir, s)
			must(t, err)
			done = append(done, disk.Now())
			if rng.IntN(2) == 0 {
				_, err := snapfile.Purge(disk, dir, 2)
				must(t, err)
			}
		}
		everyCut(t, disks, disk, seed, acknowledgedAt(done), func(left vfs.FS, acknowledged int) error {
			names, err := snapfile.List(left, dir)
			if errors.Is(err, fs.ErrNotExist) && acknowledged == 0 {
				return nil
			}
			if err != nil {
				return err
			}
			newest := uint64(0)
			for _, name := range names {
				s, err := snapfile.Read(left, dir+"/"+name)
				if err != nil {
					return err
				}
				newest = max(newest, s.Index)
			}
			if newest < 10*uint64(acknowledged) {
				return fmt.Errorf("the newest file has index %d, but index %d was acknowledged", newest, 10*acknowledged)
			}
			_, err = snapfile.Purge(left, dir, 2)
			return err
		})
	}
	disks.report(t, ".snap files")
}

// saved returns the content of a database. It is random, but always the same for the same arguments.
func saved(run uint64, n int) []byte {
	rng := rand.NewChaCha8([32]byte{byte(run), byte(n)})
	// The length of every database is a multiple of 512 bytes. A backup has another 32 bytes, a hash of the database,
	// so its length shows that it ends with a hash.
	b := make([]byte, 512*(2+n%7))
	rng.Read(b)
	return b
}

type imageOf []byte

func (i imageOf) Size() int64 { return int64(len(i)) }

func (i imageOf) WriteTo(w io.Writer) (n int64, err error) {
	for piece := i; len(piece) > 0; piece = piece[min(700, len(piece)):] {
		m, err := w.Write(piece[:min(700, len(piece))])
		if n += int64(m); err != nil {
			return n, err
		}
	}
	return n, nil
}

// TestSnapshotSave overwrites a backup several times, with both functions that save backups. After a power cut, the
// path must hold a complete backup that is not older than the last acknowledged one.
func TestSnapshotSave(t *testing.T) {
	const path = "backups/newest.db"
	disks := newTally()
	for run := range uint64(60) {
		seed := firstSeed(t) + run
		disk := recorderWith(t, "backups")
		var done []int
		var files [][]byte
		for n := range 8 {
			data := saved(seed, n)
			sum := sha256.Sum256(data)
			files = append(files, append(data, sum[:]...))
			var err error
			if n%2 == 0 {
				_, err = snapshot.Save(context.Background(), snapshot.FromReader(bytes.NewReader(files[n])), path,
					snapshot.SaveOptions{FS: disk})
			} else {
				_, err = snapshot.SaveImage(context.Background(), imageOf(files[n][:len(data)]), path, snapshot.SaveOptions{FS: disk})
			}
			must(t, err)
			done = append(done, disk.Now())
		}
		everyCut(t, disks, disk, seed, acknowledgedAt(done), func(left vfs.FS, acknowledged int) error {
			got, err := vfs.ReadFile(left, path)
			if errors.Is(err, fs.ErrNotExist) && acknowledged == 0 {
				return nil
			}
			if err != nil {
				return err
			}
			for n := max(0, acknowledged-1); n < len(files); n++ {
				if bytes.Equal(got, files[n]) {
					return nil
				}
			}
			return fmt.Errorf("the file has %d bytes, which match none of the backups from the last acknowledged one (number %d) on", len(got), acknowledged)
		})
	}
	disks.report(t, "snapshot save")
}

// listed returns the names in a directory, for error messages.
func listed(disk vfs.FS, dir string) string {
	entries, err := disk.ReadDir(dir)
	if err != nil {
		return err.Error()
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}
