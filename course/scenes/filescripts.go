package scenes

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/engine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// settle waits for the writes with which a member starts, and then holds its time. So it commits only when the script says so.
func (t *attempt) settle() {
	t.do("advance 3s")
	t.do("hold")
}

func pagesOfFile(t *attempt) {
	value := strings.Repeat("x", os.Getpagesize()/6) // five fit into a page
	fruits := []string{"apple", "pear", "plum"}
	t.settle()
	for i := range 12 {
		t.put(fruits[i%len(fruits)], value)
	}
	t.do("advance 200ms")
	first := t.readStorage()
	t.expect(len(first.Levels) == 3, "the tree has %d levels", len(first.Levels))
	t.shown = frame{}
	t.showStorage(first, "tree")
	t.say("A database file is a row of pages. They form a tree, a B+tree. Its leaves contain the values, sorted by revision and not by key.")
	t.showStorage(first, "index")
	t.say("To find a key, the store needs an index. It is kept in memory, and lists the revisions of each key.")
	t.get("pear", 0, value)
	t.shown.Answer = "the value of revision 12"
	t.showStorage(first, "")
	t.say("A client reads “pear”. The index says that its latest revision is 12. The tree leads from a meta page down to the leaf with this revision.")
	t.ask("The next put fits into the last leaf. Which pages are written to save it?", "Only this leaf", "This leaf and all above it", "All pages")
	t.put("apple", value)
	second := t.commit(first, nil)
	t.expect(second.count(written) == 3, "the commit has written %d pages", second.count(written))
	t.showStorage(second, "tree")
	t.say("A commit saves the put, but changes no page of the tree. It has copied the leaf, and also the pages above it, which must point to the copy.")
	t.showStorage(second, "meta")
	t.say("Last, it has overwritten the older meta page, which now points to the new tree. After a crash before this write, the old tree would be valid.")
	t.showStorage(second, "")
	t.say("The three replaced pages go to the free list, and can be reused two commits later. So the file gets free pages, although nothing was deleted.")
	t.put("pear", value)
	third := t.commit(second, nil)
	t.put("plum", value)
	fourth := t.commit(third, nil)
	reuses := slices.ContainsFunc(fourth.Runs, func(r run) bool { return r.State == written && r.Page < third.Pages })
	t.expect(reuses, "the commit has reused no page")
	t.showStorage(fourth, "")
	t.say("Later commits write their copies to free pages. The file grows only if the free list has no suitable ones.")
	largeValues(t)
	t.answer("This leaf and all above it", "This is called copy-on-write. It protects against crashes, and lets readers see an old state. The price is free pages in the file.")
}

// largeValues repeats the large puts of docs/maintenance.md, and adds a reader.
func largeValues(t *attempt) {
	t.start(engine.Settings{})
	t.settle()
	file := t.readStorage()
	put := func(reading []run) {
		t.put("blob", strings.Repeat("x", 1<<20))
		file = t.commit(file, reading)
		t.showStorage(file, "")
	}
	put(nil)
	t.say("This is a new file, with one value of 1 MiB. Its leaf continues on as many adjacent pages as it needs.")
	put(nil)
	t.say("A leaf is not split before it has five values. So the second put has copied the first value, too. The old leaf leaves a gap.")
	put(nil)
	put(nil)
	t.expect(2*file.count(inUse, written) < file.Pages, "%d of %d pages are in use", file.count(inUse, written), file.Pages)
	t.say("No copy fits into an earlier gap. Four puts have written 1 + 2 + 3 + 4 MiB, and more than half of the file is unused, without any compaction.")

	endBackup := t.beginBackup()
	reading := file.current()
	for range 3 {
		put(reading)
	}
	t.say("A backup has begun to read the tree, and three more puts have followed. The pages of its old tree are kept for the reader, and cannot be reused.")
	held := file.count(kept, replaced) // the pages that a commit replaces stay pending during the next one
	endBackup()
	put(nil)
	t.expect(file.pending < file.count(replaced)+held, "%d pages are still pending", file.pending)
	t.say("The backup has ended, so the next commit has released its pages. A slow reader can make a file grow, but does not stop the writes.")
	shrinkFile(t, file)
}

// shrinkFile shows that a compaction leaves the size of a file, and that a defragmentation reduces it.
func shrinkFile(t *attempt, full *storage) {
	t.maintain("compact", "compact")
	compacted := t.readStorage()
	t.expect(compacted.Pages >= full.Pages && 10*compacted.count(inUse) < full.Pages,
		"%d of %d pages are in use after the compaction", compacted.count(inUse), compacted.Pages)
	t.showStorage(compacted, "")
	t.say("A compaction has deleted the seven old values. Their pages are free for later puts, " +
		"but the file is as large as before.")
	t.showStorage(compacted, "")
	t.say("Why does it not shrink? A file can only be cut at its end. But pages in use can lie anywhere, " +
		"and the tree finds them by their position.")
	t.maintain("defrag", "defragment")
	packed := t.readStorage()
	t.expect(10*packed.Pages < full.Pages, "the new file has %d pages", packed.Pages)
	t.showStorage(packed, "")
	t.say("So a defragmentation builds a new tree in a new file, without the gaps. Only this returns space to the disk.")
}

// beginBackup requests a snapshot, and reads only its beginning. When end returns, the member has closed the snapshot.
func (t *attempt) beginBackup() (end func()) {
	conn := t.dial(grpc.WithStaticStreamWindowSize(64 << 10)) // so the member can send only a small part of the file
	ctx, cancel := context.WithCancel(t.ctx)
	download, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err == nil {
		_, err = download.Recv()
	}
	if err != nil {
		cancel()
	}
	t.check(err)
	return func() {
		cancel()
		for err == nil {
			_, err = download.Recv()
		}
		t.roundTrip(conn)
		t.do("advance 200ms")
	}
}

func defragmentation(t *attempt) {
	etcd := t.fragmented("as in etcd", true)
	t.say("After a compaction, much of this file is free. A defragmentation inserts the remaining pairs " +
		"into a new file. This member behaves like etcd.")
	etcd.defragment()
	t.say("An operator has started the defragmentation, and the copy grows. The old file is still complete.")
	t.ask("Clients send requests during the copy. Which of them does etcd answer?", "All", "Only the reads", "None")
	etcd.serveClients()
	t.expect(etcd.waiting() == 4, "%d requests wait", etcd.waiting())
	t.say("etcd locks the database, so that nothing changes during the copy. Reads and writes wait in a queue.")
	etcd.finish()
	t.say("The copy has replaced the file, and only now are the clients answered. With gigabytes of data, many would have given up.")

	upkeep := t.fragmented("Upkeep", false)
	upkeep.defragment()
	t.say("Upkeep begins to copy the same data, but without locking the database.")
	upkeep.serveClients()
	t.expect(upkeep.waiting() == 1, "%d requests wait", upkeep.waiting())
	t.say("The same requests are answered at once, while the copy still grows. The puts go to the old file, and are then copied as well.")
	upkeep.finish()
	t.get("pear", 0, "ripe")
	t.say("Upkeep has copied the last changes between two commits, and switched to the new file. It is just as small, and no client has waited.")
	t.answer("None", "So etcd is defragmented one member at a time, while clients use the others. Upkeep avoids the pause, but must track what changes during the copy.")
}

// fragmented continues the attempt on a new member, and shows its file, which has 4 MiB of values and about twice as much free space.
func (t *attempt) fragmented(name string, likeEtcd bool) *waitMeter {
	d := t.newWaitMeter(name, likeEtcd)
	const keys, valueBytes = 32, 128 << 10
	for i := range 3 * keys {
		t.put(fmt.Sprint("photo", i%keys), strings.Repeat("x", valueBytes))
	}
	t.do("compact")
	t.settle()
	d.measure()
	d.show()
	return d
}

// sixth is a sixth of the values in a fragmented file, in bytes.
const sixth = 4 << 20 / 6

// defragment starts a defragmentation, and shows its beginning.
func (d *waitMeter) defragment() {
	d.send("defragment", pb.Maintenance_Defragment_FullMethodName, &pb.DefragmentRequest{}, &pb.DefragmentResponse{})
	d.wait(sixth)
	d.show()
}

// serveClients sends three requests during the copy.
func (d *waitMeter) serveClients() {
	for i, key := range []string{"apple", "pear"} {
		d.send("put "+key, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte(key), Value: []byte("ripe")}, &pb.PutResponse{})
		d.wait(int64(2+i) * sixth)
		d.show()
	}
	d.send("get apple", pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte("apple")}, &pb.RangeResponse{})
	d.wait(4 * sixth)
	d.expect(d.copied.Load() < d.InUseBytes, "the copy is already complete")
	d.show()
}

// finish waits for the end of the defragmentation.
func (d *waitMeter) finish() {
	before := d.SizeBytes
	d.wait(math.MaxInt64)
	d.measure()
	d.expect(d.SizeBytes < before/2, "the file has shrunk only from %d to %d bytes", before, d.SizeBytes)
	d.show()
}
