package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func randomImage(size int) *image {
	data := make([]byte, size)
	rng := rand.NewChaCha8([32]byte{1})
	rng.Read(data)
	return &image{data: data, pieces: 77}
}

// outcome waits until the transfer has ended, and returns the outcome that was reported to the sender's node.
func outcome(t *testing.T, m *testMember, limit time.Duration) bool {
	t.Helper()
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		m.node.mu.Lock()
		reports := m.node.reports
		m.node.reports = nil
		m.node.mu.Unlock()
		if len(reports) > 1 {
			t.Errorf("the outcome was reported %d times", len(reports))
		}
		if len(reports) > 0 {
			synctest.Wait()
			return reports[0]
		}
	}
	t.Fatal("no outcome was reported")
	return false
}

func checkInstalled(t *testing.T, m *testMember, index uint64, want []byte) {
	t.Helper()
	file := "snap/" + SnapshotFile(index)
	got, err := vfs.ReadFile(m.disk, file)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the received file has %d bytes, error %v; want %d", len(got), err, len(want))
	}
	if len(m.node.installed) != 1 || m.node.installed[0] != file {
		t.Errorf("installed the files %v, want %s", m.node.installed, file)
	}
	if durable, err := vfs.ReadFile(m.disk.CrashClone(0), file); err != nil || !bytes.Equal(durable, want) {
		t.Errorf("the file was not durable when it was installed: %d bytes, %v", len(durable), err)
	}
	if left := m.files(t, partSuffix); len(left) > 0 {
		t.Errorf("files were left: %v", left)
	}
}

func TestSnapshotTransfer(t *testing.T) {
	for name, size := range map[string]int{
		"smaller than a chunk": 1000, "whole chunks": 4 * chunkBytes, "many chunks": 3<<20 + 17,
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				network := memnet.New(1)
				a, b := start(t, network, 1, nil), start(t, network, 2, nil)
				connect(a, b)
				img := randomImage(size)
				a.SendSnapshot(snapshotOf(1, 2, 0x1f, img))
				if !outcome(t, a, time.Minute) {
					t.Error("the transfer was reported as failed")
				}
				checkInstalled(t, b, 0x1f, img.data)
				if !img.closed.Load() {
					t.Error("the image was not closed")
				}
			})
		})
	}
}

// A leader that returns to its role starts a second transfer beside its first. Raft cannot tell their reports apart.
func TestOverlappingTransfersAreReportedOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		b.node.installing = func(string) error { time.Sleep(5 * time.Second); return nil }
		connect(a, b)
		a.SendSnapshot(snapshotOf(1, 2, 0x1f, randomImage(1000)))
		time.Sleep(time.Second)
		second := randomImage(1000)
		a.SendSnapshot(snapshotOf(1, 2, 0x2f, second))
		if !outcome(t, a, time.Minute) || !second.closed.Load() {
			t.Error("the report is not that of the second transfer")
		}
	})
}

// The stream breaks several times, over a longer period than a transfer may take without progress. Each attempt must continue where the
// previous one ended, so that little more than the size of the image is sent in total.
func TestSnapshotResumes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var received, streams atomic.Int64
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 16 })
		b := start(t, network, 2, func(c *Config) {
			c.Observer.Received = func(_ uint64, n int) { received.Add(int64(n)) }
			c.Observer.SnapshotReceiving = func(uint64) { streams.Add(1) }
		})
		connect(a, b)
		img := randomImage(8 << 20)
		begin := time.Now()
		received.Store(0)
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		for range 3 {
			time.Sleep(27 * time.Second)
			if network.Disconnect("m1", "m2") == 0 {
				t.Fatal("nothing to disconnect")
			}
		}
		if !outcome(t, a, 5*time.Minute) {
			t.Error("the transfer was reported as failed")
		}
		checkInstalled(t, b, 5, img.data)
		if streams.Load() != 4 {
			t.Errorf("the transfer took %d streams, want 4", streams.Load())
		}
		if received.Load() > 9<<20 {
			t.Errorf("received %d bytes for an image of %d", received.Load(), len(img.data))
		}
		// The transfer sends 8 MiB at 64 KiB/s. The first chunk of each new stream is sent immediately.
		if took := time.Since(begin); took < 110*time.Second || took > 140*time.Second {
			t.Errorf("the transfer took %v, which does not match the rate limit", took)
		}
	})
}

// If the stream breaks after the last chunk, the sender learns the outcome of the installation without sending the image again.
func TestSnapshotBreaksWhileInstalling(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var received atomic.Int64
		a := start(t, network, 1, nil)
		b := start(t, network, 2, func(c *Config) {
			c.Observer.Received = func(_ uint64, n int) { received.Add(int64(n)) }
		})
		b.node.installing = func(string) error {
			time.Sleep(20 * time.Second)
			return nil
		}
		connect(a, b)
		img := randomImage(2 << 20)
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		time.Sleep(10 * time.Second)
		network.Disconnect("m1", "m2")
		if !outcome(t, a, time.Minute) {
			t.Error("the transfer was reported as failed")
		}
		checkInstalled(t, b, 5, img.data)
		if received.Load() > 5<<19 {
			t.Errorf("the image was sent again: received %d bytes", received.Load())
		}
	})
}

func TestSnapshotSurvivesRestartOfReceiversServer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
		b := start(t, network, 2, nil)
		connect(a, b)
		img := randomImage(4 << 20)
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		time.Sleep(2 * time.Second)
		b.stopServer()
		time.Sleep(resumeWindow / 2)
		b.serve(t, network)
		if !outcome(t, a, time.Minute) {
			t.Error("the transfer was reported as failed")
		}
		checkInstalled(t, b, 5, img.data)
	})
}

func TestSnapshotThatFails(t *testing.T) {
	tests := []struct {
		name string
		// during is called while the transfer is in progress.
		during func(t *testing.T, network *memnet.Network, b *testMember)
		fault  *testfs.Rule
		node   error
		size   int64 // the announced size; 0 means the real size
		to     uint64
		want   bool
	}{
		{name: "unknown peer", to: 9},
		{name: "receiver stops", during: func(_ *testing.T, _ *memnet.Network, b *testMember) { b.stopServer() }},
		{
			name:  "receiver's disk is full",
			fault: &testfs.Rule{Ops: testfs.OpWrite, Match: "*.part", Err: syscall.ENOSPC},
		},
		{name: "receiver cannot rename", fault: &testfs.Rule{Ops: testfs.OpRename, Err: syscall.EIO}},
		{
			name:  "receiver cannot sync the directory",
			fault: &testfs.Rule{Ops: testfs.OpSyncDir, Times: 1, Err: syscall.EIO},
		},
		{name: "node cannot install", node: errors.New("no")},
		{name: "node ignores the snapshot", node: raftnode.ErrSnapshotIgnored, want: true},
		{name: "image is shorter than announced", size: 9 << 20},
		{name: "image is longer than announced", size: 1 << 20},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				network := memnet.New(1)
				a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
				b := start(t, network, 2, func(c *Config) {
					if test.fault != nil {
						faulty := testfs.NewFaulty(c.FS)
						faulty.Inject(*test.fault)
						c.FS = faulty
					}
				})
				b.node.installing = func(string) error { return test.node }
				connect(a, b)
				img := randomImage(3 << 20)
				m, s := snapshotOf(1, 2, 5, img)
				if test.to != 0 {
					m.To = &test.to
				}
				if test.size != 0 {
					s.Size = test.size
				}
				a.SendSnapshot(m, s)
				time.Sleep(1500 * time.Millisecond)
				if test.during != nil {
					test.during(t, network, b)
				}
				if got := outcome(t, a, 10*time.Minute); got != test.want {
					t.Errorf("success was reported as %v, want %v", got, test.want)
				}
				if !img.closed.Load() {
					t.Error("the image was not closed")
				}
				b.stop()
				// A file may be left only if the node received it, and then it must be complete.
				for _, name := range b.files(t, "*") {
					if data, _ := vfs.ReadFile(b.disk, "snap/"+name); test.node == nil || name != SnapshotFile(5) || !bytes.Equal(data, img.data) {
						t.Errorf("a file was left: %s", name)
					}
				}
			})
		})
	}
}

type damagedImage struct{ *image }

func (damagedImage) WriteTo(io.Writer) (int64, error) { return 0, errors.New("a page is damaged") }

// Another attempt would meet the same damage, and keep the receiver from a sound source.
func TestDamagedImageIsNotResumed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		connect(a, b)
		img := randomImage(1 << 10)
		m, s := snapshotOf(1, 2, 5, img)
		s.Image = damagedImage{img}
		if a.SendSnapshot(m, s); outcome(t, a, resumeWindow/2) {
			t.Error("the transfer has succeeded")
		}
	})
}

// TestSnapshotWithoutRoom: a receiver without enough room refuses the transfer before it writes anything. The sender then
// waits before it tries again.
func TestSnapshotWithoutRoom(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a := start(t, network, 1, nil)
		b := start(t, network, 2, func(c *Config) {
			c.FreeBytes = func(string) (int64, error) { return 1<<20 + reserve.Last, nil }
		})
		connect(a, b)
		img := randomImage(2 << 20)
		begin := time.Now()
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		if outcome(t, a, time.Minute) {
			t.Error("the transfer was reported as successful")
		}
		if took := time.Since(begin); took < refusedPause || took > 2*refusedPause {
			t.Errorf("the failure was reported after %v, want about %v", took, refusedPause)
		}
		if left := b.files(t, ""); len(left) > 0 {
			t.Errorf("the receiver wrote files: %v", left)
		}
		if behind, caughtUp := b.RoomForState(4), b.RoomForState(5); behind != 2<<20+reserve.Last || caughtUp != 0 {
			t.Errorf("the receiver needs %d bytes, and %d once it has caught up", behind, caughtUp)
		}
		a.SendSnapshot(snapshotOf(1, 2, 5, randomImage(1<<20)))
		if !outcome(t, a, time.Minute) || b.RoomForState(4) != 0 {
			t.Error("an image that fits was not received")
		}
	})
}

// A new leader does not interrupt the state transfer of the old leader, unless the old leader has stopped.
func TestTransferOfAnotherMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		slow := func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 }
		a, c := start(t, network, 1, slow), start(t, network, 3, slow)
		b := start(t, network, 2, nil)
		connect(a, b, c)
		first, second := randomImage(4<<20), randomImage(5<<20)
		a.SendSnapshot(snapshotOf(1, 2, 5, first))
		time.Sleep(2 * time.Second)
		c.SendSnapshot(snapshotOf(3, 2, 6, second))
		if !outcome(t, a, time.Minute) || outcome(t, c, time.Minute) {
			t.Error("want the first to succeed and the second to be refused")
		}
		checkInstalled(t, b, 5, first.data)

		a.SendSnapshot(snapshotOf(1, 2, 7, randomImage(4<<20)))
		time.Sleep(2 * time.Second)
		a.stop()
		third := randomImage(5 << 20)
		c.SendSnapshot(snapshotOf(3, 2, 8, third))
		if !outcome(t, c, time.Minute) {
			t.Error("the transfer of a stopped member blocks another one")
		}
		if data, err := vfs.ReadFile(b.disk, "snap/"+SnapshotFile(8)); err != nil || !bytes.Equal(data, third.data) {
			t.Errorf("the received file has %d bytes, error %v", len(data), err)
		}
	})
}

// The connection of a sender breaks while the receiver is still processing a chunk. The sender asks for the offset, but stops before it
// resumes the transfer. Then another member must be able to send its state.
func TestTransferOfAnotherMemberAfterABrokenStream(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var busy atomic.Bool
		a, c := start(t, network, 1, nil), start(t, network, 3, nil)
		b := start(t, network, 2, func(c *Config) {
			c.Observer.Received = func(uint64, int) {
				if busy.Load() {
					time.Sleep(3 * time.Second)
				}
			}
		})
		connect(a, b, c)
		img := randomImage(77 * chunkBytes)
		m, s := snapshotOf(1, 2, 5, img)
		s.Image = slowImage{img} // so that the sender reads for a while before it resumes
		a.SendSnapshot(m, s)
		time.Sleep(5500 * time.Millisecond) // slowImage needs a second for each piece, so this is between two pieces
		busy.Store(true)
		time.Sleep(time.Second)
		network.Disconnect("m1", "m2")
		time.Sleep(time.Second)
		a.stop()
		busy.Store(false)
		time.Sleep(3 * time.Second)

		second := randomImage(1 << 20)
		c.SendSnapshot(snapshotOf(3, 2, 6, second))
		if !outcome(t, c, time.Minute) {
			t.Error("the transfer of a stopped member blocks another one")
		}
		checkInstalled(t, b, 6, second.data)
	})
}

// The sender stops before the transfer is complete, and no other member sends its state.
func TestAbandonedTransferIsRemoved(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
		b := start(t, network, 2, nil)
		connect(a, b)
		a.SendSnapshot(snapshotOf(1, 2, 5, randomImage(4<<20)))
		time.Sleep(2 * time.Second)
		a.stop()
		time.Sleep(resumeWindow)
		if len(b.files(t, partSuffix)) != 1 {
			t.Error("the transfer can no longer be resumed")
		}
		time.Sleep(resumableFor)
		if left := b.files(t, "*"); len(left) > 0 {
			t.Errorf("files were left: %v", left)
		}
	})
}

// imageForwarder accepts images until the test sets unwanted.
type imageForwarder struct {
	fakeForwarder
	unwanted atomic.Bool
}

func (f *imageForwarder) ImageArrives(string, uint64, uint64) error {
	if f.unwanted.Load() {
		return errors.New("not requested")
	}
	return nil
}

// The receiver or the sender of an image gives up. The transfer ends at once, and leaves no file.
func TestUnwantedImage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
		b := start(t, network, 2, nil)
		forwarder := &imageForwarder{}
		b.Attach(b.node, forwarder)
		connect(a, b)
		send := func(ctx context.Context) (ended chan error) {
			_, s := snapshotOf(1, 2, 5, randomImage(8<<20))
			ended = make(chan error, 1)
			go func() { ended <- a.SendImage(ctx, 2, "image", s) }()
			time.Sleep(2 * time.Second)
			if len(b.files(t, partSuffix)) != 1 {
				t.Error("no transfer is in progress")
			}
			return ended
		}
		checkEnd := func(ended chan error) {
			t.Helper()
			time.Sleep(time.Second)
			select {
			case err := <-ended:
				if err == nil {
					t.Error("the image was accepted")
				}
			default:
				t.Error("the sender continues")
				<-ended
			}
			if left := b.files(t, "*"); len(left) > 0 {
				t.Errorf("files were left: %v", left)
			}
		}

		ended := send(t.Context())
		forwarder.unwanted.Store(true)
		checkEnd(ended)

		forwarder.unwanted.Store(false)
		ctx, cancel := context.WithCancel(t.Context())
		ended = send(ctx)
		cancel()
		conn, err := a.Conn(2)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := peerpb.NewPeerClient(conn).DropImage(t.Context(), &peerpb.ImageRequest{Hello: a.Hello(2), Image: "image"}); err != nil {
			t.Error(err)
		}
		checkEnd(ended)
	})
}

func TestCloseEndsTransfersAndRemovesParts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
		b := start(t, network, 2, nil)
		connect(a, b)
		img := randomImage(4 << 20)
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		time.Sleep(2 * time.Second)
		a.stop()
		if !img.closed.Load() {
			t.Error("the image was not closed")
		}
		if len(b.files(t, partSuffix)) != 1 {
			t.Error("no transfer was in progress")
		}
		b.stop()
		if left := b.files(t, "*"); len(left) > 0 {
			t.Errorf("files were left: %v", left)
		}
		late := randomImage(1)
		a.SendSnapshot(snapshotOf(1, 2, 5, late))
		if !late.closed.Load() {
			t.Error("an image sent on a closed transport was not closed")
		}
	})
}

func TestPartsOfAnEarlierRunAreRemoved(t *testing.T) {
	disk := testfs.NewMem()
	disk.MkdirAll("snap", 0o700)
	for _, name := range []string{"snap/0000000000000007.snap.db.part", "snap/0000000000000007.snap.db", "snap/db"} {
		f, err := disk.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	transport, err := New(Config{ID: 1, FS: disk, SnapDir: "snap"})
	if err != nil {
		t.Fatal(err)
	}
	transport.Close()
	if _, err := disk.Stat("snap/0000000000000007.snap.db.part"); !errors.Is(err, fs.ErrNotExist) {
		t.Error("the incomplete file was not removed")
	}
	if entries, _ := disk.ReadDir("snap"); len(entries) != 2 {
		t.Errorf("files in the snapshot directory: %v, want 2", entries)
	}
	if _, err := New(Config{FS: disk, SnapDir: "absent"}); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// If the node stops while it installs a state, its log may already start at that state. The next start then needs the file.
func TestSnapshotStaysForTheNextStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		b.node.installing = func(string) error { return raftnode.ErrStopped }
		connect(a, b)
		img := randomImage(1 << 20)
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		if outcome(t, a, time.Minute) {
			t.Error("the database was reported as installed")
		}
		checkInstalled(t, b, 5, img.data)
	})
}

// Two successive leaders may send the state at the same index. The node ignores the second transfer. When the second transfer ends, the
// file of the first one must not be removed, because it is still being installed.
func TestTransferWaitsForInstallation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b, c := start(t, network, 1, nil), start(t, network, 2, nil), start(t, network, 3, nil)
		connect(a, b, c)
		img := randomImage(1 << 20)
		var installed atomic.Int64
		b.node.installing = func(file string) error {
			if installed.Add(1) > 1 {
				return raftnode.ErrSnapshotIgnored
			}
			time.Sleep(20 * time.Second)
			return b.disk.Rename(file, "snap/db")
		}
		a.SendSnapshot(snapshotOf(1, 2, 5, img))
		time.Sleep(time.Second)
		c.SendSnapshot(snapshotOf(3, 2, 5, img))
		if !outcome(t, a, time.Minute) || !outcome(t, c, time.Minute) {
			t.Error("want both transfers to succeed")
		}
		if got, err := vfs.ReadFile(b.disk, "snap/db"); err != nil || !bytes.Equal(got, img.data) {
			t.Errorf("the installed file has %d bytes, error %v", len(got), err)
		}
		if left := b.files(t, ".snap.db*"); len(left) > 0 {
			t.Errorf("files were left: %v", left)
		}
	})
}

// slowImage delays each piece that is read.
type slowImage struct{ *image }

func (s slowImage) WriteTo(w io.Writer) (int64, error) {
	return s.image.WriteTo(slowWriter{w})
}

type slowWriter struct{ io.Writer }

func (s slowWriter) Write(p []byte) (int, error) {
	time.Sleep(time.Second)
	return s.Writer.Write(p)
}

// To resume a transfer, the sender first reads the image again, up to the offset that was reached. The attempt must not end if this takes
// longer than stallTimeout.
func TestSnapshotResumesAfterALongRead(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a, b := start(t, network, 1, nil), start(t, network, 2, nil)
		connect(a, b)
		img := randomImage(77 * chunkBytes)
		m, s := snapshotOf(1, 2, 5, img)
		s.Image = slowImage{img}
		a.SendSnapshot(m, s)
		time.Sleep(70 * time.Second)
		network.Disconnect("m1", "m2")
		if !outcome(t, a, 10*time.Minute) {
			t.Error("the transfer was reported as failed")
		}
		checkInstalled(t, b, 5, img.data)
	})
}

// sendBroken sends an image over a connection that breaks several times, each time after the given lifetime. img is the image, but the
// sender reads its content through reader.
func sendBroken(t *testing.T, a *testMember, network *memnet.Network, img *image, reader raftnode.Image, breaks int, lifetime time.Duration) {
	t.Helper()
	m, s := snapshotOf(1, 2, 5, img)
	s.Image = reader
	a.SendSnapshot(m, s)
	for range breaks {
		time.Sleep(lifetime)
		network.Disconnect("m1", "m2")
	}
	if !outcome(t, a, time.Minute) {
		t.Error("the transfer was reported as failed")
	}
}

// partialImage counts the bytes that are read from it.
type partialImage struct {
	*image
	read atomic.Int64
}

func (p *partialImage) WriteTo(w io.Writer) (int64, error) { return p.WriteFrom(w, 0) }

func (p *partialImage) WriteFrom(w io.Writer, offset int64) (int64, error) {
	n, err := (&image{data: p.data[offset:], pieces: len(p.data) / 1000}).WriteTo(w)
	p.read.Add(n)
	return n, err
}

// A resumed transfer reads only the rest of the image, if the image supports that.
func TestSnapshotReadsOnlyTheRest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
		b := start(t, network, 2, nil)
		connect(a, b)
		img := &partialImage{image: randomImage(16 << 20)}
		sendBroken(t, a, network, img.image, img, 4, 3*time.Second)
		checkInstalled(t, b, 5, img.data)
		if read := img.read.Load(); read > 20<<20 {
			t.Errorf("read %d bytes of an image of %d", read, len(img.data))
		}
	})
}

// pageImage is an image with a free page that changes before each read.
type pageImage struct{ *image }

func (p pageImage) WriteTo(w io.Writer) (int64, error) {
	p.data[100]++
	return p.image.WriteTo(w)
}

// Free pages may change between two reads of an image. The transfer must still resume instead of starting again.
func TestSnapshotResumesThoughFreePagesChange(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		var received atomic.Int64
		a := start(t, network, 1, func(c *Config) { c.SnapshotBytesPerSecond = 1 << 20 })
		b := start(t, network, 2, func(c *Config) {
			c.Observer.Received = func(_ uint64, n int) { received.Add(int64(n)) }
		})
		connect(a, b)
		img := randomImage(8 << 20)
		first := img.data[100] + 1
		sendBroken(t, a, network, img, pageImage{img}, 3, 2*time.Second)
		img.data[100] = first
		checkInstalled(t, b, 5, img.data)
		if received.Load() > 9<<20 {
			t.Errorf("received %d bytes for an image of %d", received.Load(), len(img.data))
		}
	})
}

func TestOnlyUnfinishedTransfersAreRemoved(t *testing.T) {
	for file, removed := range map[string]bool{
		"00000000000000af.snap.db.part": true, "00000000000000af.snap.db": false,
		"af.snap.db.part": false, "copy-of-database.snap.db.part": false,
	} {
		disk := testfs.NewMem()
		err := errors.Join(disk.MkdirAll("snap", 0o700), vfs.WriteFile(disk, "snap/new", "snap/"+file, nil))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := newReceiver(disk, "snap"); err != nil {
			t.Fatal(err)
		}
		if _, err := disk.Stat("snap/" + file); (err != nil) != removed {
			t.Errorf("%s: %v; want it removed: %t", file, err, removed)
		}
	}
}
