//go:build linux

package badinput

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// smallDisk is a separate file system for the test.
type smallDisk struct {
	t   *testing.T
	dir string
}

func newDisk(t *testing.T, mebibytes int) smallDisk {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "disk")
	check(t, os.Mkdir(dir, 0o700))
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mebibytes)); err != nil {
		t.Skipf("the test needs permission to mount a file system: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return smallDisk{t, dir}
}

// fill uses up the free space except for the given number of bytes, and returns a function that frees it again.
func (d smallDisk) fill(spare int64) (empty func()) {
	d.t.Helper()
	path := filepath.Join(d.dir, "hog")
	f, err := os.Create(path)
	check(d.t, err)
	defer f.Close()
	zeroes := make([]byte, os.Getpagesize())
	// Allocate most of the space at once, which is fast. Then write page by page, and measure the free space before
	// each page: other processes may use or free space at the same time.
	for most := d.free() - spare; most > 1<<20; most -= 1 << 20 {
		if err := syscall.Fallocate(int(f.Fd()), 0, 0, most); err == nil {
			_, err = f.Seek(most, io.SeekStart)
			check(d.t, err)
			break
		}
	}
	for {
		if d.free() <= spare {
			break
		}
		if _, err := f.Write(zeroes); errors.Is(err, syscall.ENOSPC) {
			break
		} else if err != nil {
			d.t.Fatal(err)
		}
	}
	return func() { check(d.t, os.Remove(path)) }
}

// keepFull fills the disk and keeps it full: a second file takes all space that the member frees later. The returned
// function deletes both files.
func (d smallDisk) keepFull() (empty func()) {
	d.t.Helper()
	emptyFirst := d.fill(0)
	path := filepath.Join(d.dir, "second hog")
	f, err := os.Create(path)
	check(d.t, err)
	stop := make(chan struct{})
	var filling sync.WaitGroup
	filling.Go(func() {
		zeroes := make([]byte, os.Getpagesize())
		for {
			select {
			case <-stop:
				return
			default:
			}
			if _, err := f.Write(zeroes); err != nil {
				time.Sleep(time.Millisecond)
			}
		}
	})
	return func() {
		close(stop)
		filling.Wait()
		check(d.t, errors.Join(f.Close(), os.Remove(path)))
		emptyFirst()
	}
}

func (d smallDisk) free() int64 {
	d.t.Helper()
	free, err := vfs.FreeBytes(d.dir)
	check(d.t, err)
	return free
}

// grow increases the size of the disk.
func (d smallDisk) grow(mebibytes int) {
	d.t.Helper()
	check(d.t, syscall.Mount("tmpfs", d.dir, "tmpfs", syscall.MS_REMOUNT, fmt.Sprintf("size=%dm", mebibytes)))
}

// text returns random text that does not compress, so that values have their full size on the disk.
func text(bytes int) string {
	random := make([]byte, bytes/2+1)
	_, _ = rand.Read(random) // never fails
	return hex.EncodeToString(random)[:bytes]
}

// writeUntilRefused writes value to numbered keys until a put fails, or gets no answer for ten seconds, which is longer
// than a slow disk takes. It returns the number of acknowledged puts.
func writeUntilRefused(t *testing.T, client *clientv3.Client, prefix, value string, most int) (acknowledged int) {
	t.Helper()
	for i := range most {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, err := client.Put(ctx, fmt.Sprintf("%s%04d", prefix, i), value)
		cancel()
		if err != nil {
			return i
		}
	}
	t.Fatalf("all %d writes of %d bytes succeeded", most, len(value))
	return 0
}

// acknowledgedAreThere compares the number of keys with the number of acknowledged puts. There may be one more key,
// because a put without an answer may have taken effect.
func acknowledgedAreThere(t *testing.T, client *clientv3.Client, prefix string, acknowledged int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	resp, err := client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	check(t, err)
	if resp.Count < int64(acknowledged) || resp.Count > int64(acknowledged)+1 {
		t.Errorf("found %d keys, but %d puts were acknowledged", resp.Count, acknowledged)
	}
}

// TestFullDiskOfDatabase fills the disk of the database, but not the disk of the log. The member must accept writes
// until it notices the full disk, and must continue to serve reads. When there is space again, all acknowledged writes
// must exist, even if the member was restarted while the disk was full.
func TestFullDiskOfDatabase(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprintf("restart=%v", restart), func(t *testing.T) {
			disk := newDisk(t, 32)
			m := proc.Prepare(t, upkeep(t), "m0", filepath.Join(disk.dir, "data"), peerURL(t),
				"--wal-dir", filepath.Join(t.TempDir(), "wal"), "--backend-batch-limit=50", "--backend-batch-interval=10ms",
				"--auto-recover-nospace")
			watch := m.WatchChanges(disk.dir)
			m.Restart()
			if err := watch.Err(); err != nil {
				t.Skipf("system calls cannot be intercepted: %v", err)
			}
			// The member may notice the full disk before the next put. So one put has to wait for its commit already.
			_, release := watch.Hold(func(c proc.Change) bool { return c.Call == "write" && c.Path == database(m) })
			client, before := m.Client(), text(500_000)
			put(t, client, "before", before)
			empty := disk.fill(0)
			release()
			n := writeUntilRefused(t, client, "k", text(20_000), 1000)
			m.WaitOutput(`backend commit failed, keeping the batch and trying again.*member/snap/db.*no space left on device`)
			if get(t, client, "before", clientv3.WithSerializable()) != before {
				t.Error("the member does not serve an acknowledged write")
			}
			if restart {
				m.Stop() // fails if the member waits for space
				mustMatch(t, m.Output(), `closing the database: .*no space left on device; what it lacks is in the log`)
				m.Launch()
				m.WaitOutput(`(?s)closing the database.*backend commit failed.*no space left on device`)
			}
			empty()
			m.WaitReady()
			m.WaitOutput(`backend commits succeed again`)
			takesWrites(t, client)
			acknowledgedAreThere(t, client, "k", n)
			m.Stop()
			noPanic(t, m.Output())
			m.Restart()
			acknowledgedAreThere(t, client, "before", 1)
			acknowledgedAreThere(t, client, "k", n)
		})
	}
}

// TestFullDiskOfLog writes more data than the disk of the log can hold, so the member must delete old log segments.
// Then the test fills the rest of that disk. The member must keep running, even after a restart. When there is space
// again, it must accept writes.
func TestFullDiskOfLog(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, 72)
	m := proc.Single(t, upkeep(t), filepath.Join(t.TempDir(), "data"), peerURL(t), "--wal-dir", filepath.Join(disk.dir, "wal"), "--auto-recover-nospace")
	client := m.Client()
	for i := range 100 {
		put(t, client, fmt.Sprintf("k%04d", i), text(1<<20))
	}
	empty := disk.keepFull()
	n := writeUntilRefused(t, client, "full", text(100<<10), 1000)
	m.Kill()
	m.Launch()
	select {
	case <-m.Exited():
		t.Fatalf("the member ended on the full disk\n%s", m.Output())
	case <-time.After(5 * time.Second):
	}
	empty()
	m.WaitReady()
	client = m.Client()
	takesWrites(t, client)
	acknowledgedAreThere(t, client, "k", 100)
	acknowledgedAreThere(t, client, "full", n)
	m.Kill()
	m.Restart()
	acknowledgedAreThere(t, m.Client(), "full", n)
	noPanic(t, m.Output())
}

// takesWrites waits until the member has detected the free space, has disarmed the alarm, and accepts writes.
func takesWrites(t *testing.T, client *clientv3.Client) {
	t.Helper()
	wait.Until(t, "writes to be accepted", func() bool {
		_, err := client.Put(t.Context(), "after", "1")
		return err == nil
	})
}

// fillWithKeys writes keys until NOSPACE lasts, and returns their number. The first alarm may end by itself, because
// the log can be about to delete old segments.
func fillWithKeys(t *testing.T, client *clientv3.Client, value string, most int) (n int) {
	t.Helper()
	for refused := 0; refused < 300; { // 300 refused writes would fill the disk if they took any space
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, err := client.Put(ctx, fmt.Sprintf("k%04d", n), value)
		cancel()
		switch {
		case err == nil:
			if n, refused = n+1, 0; n == most {
				t.Fatalf("all %d writes of %d bytes succeeded", most, len(value))
			}
		case strings.Contains(err.Error(), "etcdserver: mvcc: database space exceeded"):
			refused++
			// The member decides once a second whether to lower its alarm. So the refusals must span several seconds.
			time.Sleep(10 * time.Millisecond)
		default:
			t.Fatalf("after %d writes: %v", n, err)
		}
	}
	return n
}

// TestSmallDisk checks that a member on the smallest disk refuses writes before the disk is full, and accepts them
// after keys were deleted.
func TestSmallDisk(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, 256)
	m := proc.Single(t, upkeep(t), filepath.Join(disk.dir, "data"), peerURL(t), "--auto-recover-nospace",
		"--upkeep-recover-keep-revisions=1")
	for round := range 2 {
		client := m.Client()
		n := fillWithKeys(t, client, text(256<<10), 2000)
		if n < 500 {
			t.Errorf("round %d: only %d writes of 256 KiB fit on the disk", round, n)
		}
		if free := disk.free(); free < 8<<20 {
			t.Errorf("round %d: %d bytes are left for recovery", round, free)
		}
		mustMatch(t, m.Output(), `the disk is nearly full; raising alarm.*"path":"[^"]*/disk/data/member/snap","free-bytes":\d+,"needed-bytes":\d+`)
		filler := disk.leave(t, 7<<20) // so little free space that the member refuses writes
		status := ended{}
		wait.Until(t, "the member to measure the free space", func() bool {
			status = run(t, upkeepctl(t), "--endpoints", m.ClientURL, "maintenance", "status")
			return strings.Contains(status.out, "/disk/data/")
		})
		status.says(t, 0, `NOSPACE is raised for m0`, `nearly\s+full`)
		wait.Until(t, "the end of a task that the kill would interrupt", func() bool {
			out := m.Output()
			return strings.Count(out, "maintenance task started") == strings.Count(out, "maintenance task ended")
		})
		m.Kill()
		m.Restart()
		client = m.Client()
		acknowledgedAreThere(t, client, "k", n)
		// The automatic recovery does not compact the last revision, so keys that were deleted in that revision still
		// use space. Therefore, the last revision deletes only one small key.
		_, err := client.Delete(t.Context(), "k0001", clientv3.WithRange("l"))
		check(t, err)
		_, err = client.Delete(t.Context(), "k0000")
		check(t, err)
		takesWrites(t, client) // with the filler, only the recovery can end the alarm, and not the restart
		check(t, os.Remove(filler))
	}
	noPanic(t, m.Output())
}

// TestDiskWithoutInodes checks that the status names a disk that has free bytes, but room for only a few more files.
func TestDiskWithoutInodes(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, 256)
	m := proc.Single(t, upkeep(t), filepath.Join(disk.dir, "data"), peerURL(t))
	check(t, syscall.Mount("tmpfs", disk.dir, "tmpfs", syscall.MS_REMOUNT, "nr_inodes=50"))
	run(t, upkeepctl(t), "--endpoints", m.ClientURL, "maintenance", "status").says(t, 0, `few\s+inodes`)
	put(t, m.Client(), "k", "v")
}

// TestFullDiskAtFirstStart checks that the files of a failed first start do not prevent the next start.
func TestFullDiskAtFirstStart(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, 160)
	for _, spare := range []int64{0, 8 << 10, 16 << 10, 24 << 10, 64 << 10, 1 << 20} {
		empty := disk.fill(spare)
		dir := filepath.Join(disk.dir, fmt.Sprintf("data-%d", spare))
		m := proc.Prepare(t, upkeep(t), "m0", dir, peerURL(t), "--auto-recover-nospace")
		m.Launch()
		serves := false // the member serves if its first files fit on the disk
		wait.Until(t, "the member to start or to end", func() bool {
			serves = strings.Contains(m.Output(), "ready to serve client requests")
			select {
			case <-m.Exited():
				return true
			default:
				return serves
			}
		})
		if serves {
			m.Kill()
		} else {
			ended{m.WaitExit(), m.Output()}.says(t, 1, `no space left on device`, `/data-`)
		}
		empty()
		m.Restart()
		takesWrites(t, m.Client())
		m.Kill()
		check(t, os.RemoveAll(dir))
	}
}

// TestFullDiskDuringDefrag checks that a defragmentation is refused at once if its copy does not fit, and aborted if
// the disk fills up meanwhile. In both cases, the old file stays and the member keeps running.
func TestFullDiskDuringDefrag(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, 160)
	m := proc.Prepare(t, upkeep(t), "m0", filepath.Join(disk.dir, "data"), peerURL(t), "--wal-dir", filepath.Join(t.TempDir(), "wal"),
		"--auto-recover-nospace")
	watch := m.WatchChanges(disk.dir)
	m.Restart()
	client := m.Client()
	for i := range 48 {
		put(t, client, fmt.Sprintf("k%04d", i), text(1<<20))
	}
	hash := hashOf(t, m)
	empty := disk.fill(1 << 20)
	_, err := client.Defragment(t.Context(), m.ClientURL)
	if err == nil || !strings.Contains(err.Error(), "not enough free disk space: a copy of the database needs ") {
		t.Errorf("defragmentation without free space: %v", err)
	}
	empty()
	loseSpace(t, disk, m, watch)
	takesWrites(t, client)
	_, err = client.Defragment(t.Context(), m.ClientURL)
	check(t, err)
	_, err = client.Delete(t.Context(), "after")
	check(t, err)
	m.Kill()
	m.Restart()
	acknowledgedAreThere(t, client, "k", 48)
	if again := hashOf(t, m); again == hash {
		t.Error("the hash does not change with the history, so the test proves nothing")
	}
	noPanic(t, m.Output())
}

// loseSpace fills the disk when a defragmentation is about to write to its copy.
func loseSpace(t *testing.T, disk smallDisk, m *proc.Member, watch *proc.Changes) {
	t.Helper()
	if err := watch.Err(); err != nil {
		t.Logf("system calls cannot be intercepted: %v", err)
		return
	}
	var once sync.Once
	empty := func() { t.Error("the defragmentation wrote nothing") }
	watch.Ask(func(c proc.Change) (kill bool) {
		if c.Call == "write" && strings.Contains(c.Path, "/db.tmp.") {
			once.Do(func() { empty = disk.fill(0) })
		}
		return false
	})
	_, err := m.Client().Defragment(t.Context(), m.ClientURL)
	watch.Ask(nil)
	if err == nil || !strings.Contains(err.Error(), "no space left on device") {
		t.Errorf("defragmentation on a disk that fills up: %v", err)
	}
	if found, _ := filepath.Glob(filepath.Join(m.DataDir, "member", "snap", "db.tmp.*")); len(found) > 0 {
		t.Errorf("the aborted defragmentation left %v", found)
	}
	m.WaitOutput(`defragmentation failed.*no space left on device`)
	empty()
}

// TestFullDiskDuringBackup checks that a failed snapshot or restore leaves no partial file, and that an older backup is
// kept.
func TestFullDiskDuringBackup(t *testing.T) {
	t.Parallel()
	m := proc.Single(t, upkeep(t), filepath.Join(t.TempDir(), "data"), peerURL(t))
	client := m.Client()
	for i := range 8 {
		put(t, client, fmt.Sprintf("k%04d", i), text(1<<20))
	}
	good := filepath.Join(t.TempDir(), "good.db")
	ctl := upkeepctl(t)
	run(t, ctl, "--endpoints", m.ClientURL, "snapshot", "save", good).says(t, 0)
	disk := newDisk(t, 4)
	backup := filepath.Join(disk.dir, "backup.db")
	for _, older := range []bool{false, true} {
		if older {
			check(t, os.WriteFile(backup, []byte("an older backup"), 0o600))
		}
		run(t, ctl, "--endpoints", m.ClientURL, "snapshot", "save", backup).says(t, 5, `/backup\.db.*no space left on device`)
		if left, err := os.ReadFile(backup); older && string(left) != "an older backup" || !older && err == nil {
			t.Errorf("unexpected file at the path of the backup: %.30q, %v", left, err)
		}
		if _, err := os.Stat(backup + ".part"); err == nil {
			t.Error("the partial file was not removed")
		}
	}
	dir := filepath.Join(disk.dir, "restored")
	run(t, ctl, "snapshot", "restore", good, "--data-dir", dir).says(t, 1, `/restored.*no space left on device`)
	if _, err := os.Stat(dir); err == nil {
		t.Errorf("the failed restore left %s", dir)
	}
	disk.grow(400)
	run(t, ctl, "snapshot", "restore", good, "--data-dir", dir).says(t, 0)
}

// TestFullDiskDuringTransfer lets a lagging member run out of disk space during a state transfer. Both the member and
// the leader must log the failure, and the member must catch up once it has space.
func TestFullDiskDuringTransfer(t *testing.T) {
	t.Parallel()
	disk := newDisk(t, 256)
	c := startEach(t, 3, func(i int) (dataDir string, flags []string) {
		flags = []string{"--snapshot-count=20", "--snapshot-catchup-entries=10", "--upkeep-keep-log-bytes=-1"}
		if i == 2 {
			return filepath.Join(disk.dir, "data"), append(flags, "--wal-dir", filepath.Join(t.TempDir(), "wal"))
		}
		return filepath.Join(t.TempDir(), "data"), flags
	})
	lagging := c.Members[2]
	lagging.Stop()
	client := c.Members[0].Client()
	for i := range 40 {
		put(t, client, fmt.Sprintf("k%04d", i), text(500_000))
	}
	awaitTrimmedLogs(c.Without(lagging))
	empty := disk.fill(2 << 20)
	lagging.Launch()
	lagging.WaitOutput(`failed to receive database snapshot.*no space left on device`)
	wait.Until(t, "the leader to report it", func() bool {
		return strings.Contains(c.Members[0].Output()+c.Members[1].Output(), "failed to send database snapshot")
	})
	empty()
	lagging.WaitReady()
	waitLevel(t, c)
	acknowledgedAreThere(t, lagging.Client(), "k", 40)
	noPanic(t, lagging.Output())
}

// startEach is like proc.Start, with a separate data directory and flags for each member.
func startEach(t *testing.T, n int, of func(i int) (dataDir string, flags []string)) *proc.Cluster {
	t.Helper()
	c := proc.PrepareCluster(t, upkeep(t), proc.PeerURLs(t, "http", n))
	for i, m := range c.Members {
		dir, flags := of(i)
		m.Replace(upkeep(t), dir)
		m.Append(flags...)
	}
	c.Restart()
	return c
}

func hashOf(t *testing.T, m *proc.Member) uint32 {
	t.Helper()
	resp, err := m.Client().HashKV(t.Context(), m.ClientURL, 0)
	check(t, err)
	return resp.Hash
}

// leave fills the disk except for the given number of bytes, and returns the path of the new file. For two seconds, it
// also fills any space that the member frees by deleting log segments. In this time, the member measures the free space
// at least once.
func (d smallDisk) leave(t *testing.T, bytes int64) (filler string) {
	t.Helper()
	f, err := os.Create(filepath.Join(d.dir, "filler"))
	check(t, err)
	defer f.Close()
	size := int64(0)
	for range 20 {
		if extra := int64(d.free()) - bytes; extra > 0 {
			check(t, syscall.Fallocate(int(f.Fd()), 0, size, extra))
			size += extra
		}
		time.Sleep(100 * time.Millisecond)
	}
	return f.Name()
}
