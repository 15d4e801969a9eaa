package wide

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

var dataCommands = []operation{
	{"version", small, func(t *trial) { t.ctl("version").prints("API version") }},
	{"get", everywhere, func(t *trial) {
		t.user = app
		key, value := t.someKey()
		want(t.ctl("get", key).run(), fmt.Sprintf("%s\n%s\n", key, value))
	}},
	{"get a range", small | large, func(t *trial) { t.getMany("\n"+stored, 1) }},
	{"get --keys-only", small | large, func(t *trial) { t.getMany("\n\n", 0, "--keys-only") }},
	{"get --stream", small | large, func(t *trial) { t.getMany("\n"+stored, 1, "--stream") }},
	{"get --hex", small, func(t *trial) { t.getMany("\n\\x6f\\x62\\x6a\\x65\\x63\\x74\\x73\\x2f", 1, "--hex") }},
	{"get -w fields", small | large, func(t *trial) { t.getMany(`"Key" : `, 0, "-w", "fields") }},
	{"get -w json", small | large, func(t *trial) { t.getMany(`{"key":`, 0, "-w", "json") }},
	{"get -w protobuf", small | large, func(t *trial) { t.getMany(stored, 0, "-w", "protobuf") }},
	{"put", small | large | three | secure | roles | durable, func(t *trial) {
		t.user = app
		want(t.ctl("put", t.fresh(), "value").run(), "OK\n")
	}},
	{"put from the input", small | durable, func(t *trial) {
		want(t.ctl("put", t.fresh()).withInput(string(t.letters[:500_000])).run(), "OK\n")
	}},
	{"del", small | large | durable, func(t *trial) {
		want(t.ctl("del", "--prefix", t.fill(100, noLease)).run(), "100\n")
	}},
	{"txn", small | large | durable, func(t *trial) {
		var puts strings.Builder
		for i := range txnOps {
			fmt.Fprintf(&puts, "put %s %s\n", t.fresh(), t.values[i])
		}
		t.ctl("txn").withInput("\n" + puts.String() + "\n\n").prints("SUCCESS")
	}},
	{"lease grant", small | durable, func(t *trial) {
		var id int64
		must(fmt.Sscanf(t.ctl("lease", "grant", leaseSeconds).run(), "lease %x granted", &id))
		t.revoke(id)
	}},
	{"lease revoke", small | durable, func(t *trial) { t.ctl("lease", "revoke", hex(t.grant())).prints("revoked") }},
	{"lease keep-alive", small, func(t *trial) {
		t.ctl("lease", "keep-alive", "--once", hex(t.someLease())).prints("keepalived")
	}},
	{"lease timetolive --keys", small | leases, func(t *trial) {
		want(strings.Count(t.ctl("lease", "timetolive", "--keys", hex(bigLease)).run(), "leased/"), t.keysOfBigLease)
	}},
	{"lease list", small | leases, func(t *trial) { want(countLines(t.ctl("lease", "list").run()), 1+t.leaseCount) }},
	{"lock", small | three | durable, func(t *trial) { t.ctl("lock", t.fresh(), "echo", "held").prints("held") }},
	{"elect", small | durable, func(t *trial) {
		name := t.fresh()
		want(t.ctl("elect", name, "proposal").lines(2), "proposal")
		t.revoke(only(must(t.plain.Range(t.ctx, &pb.RangeRequest{Key: name, RangeEnd: end(name)})).Kvs).Lease)
	}},
	{"make-mirror of 100 keys", small | durable, func(t *trial) {
		from := t.fill(100, noLease)
		to := t.fresh()
		copies := t.watch(t.plain, &pb.WatchCreateRequest{Key: to, RangeEnd: end(to)})
		mirror := t.ctl("make-mirror", t.Endpoints[0], "--prefix", from, "--dest-prefix", to)
		mirror.during(func() { wantEvents(copies, 100) })
	}},
}

// getMany lists up to 20,000 keys. The output must have the mark for each of them, except for the first few.
func (t *trial) getMany(mark string, unmarked int, flags ...any) {
	r, n := t.span(20_000)
	after := strings.TrimSuffix(string(r.RangeEnd), "\x00") + "!" // an argument cannot contain a zero byte
	want(strings.Count(t.ctl(append([]any{"get", r.Key, after}, flags...)...).run(), mark), n-unmarked)
}

func hex[T int | int64 | uint64](id T) string { return strconv.FormatUint(uint64(id), 16) }

var clusterCommands = []operation{
	{"endpoint status", small | large, func(t *trial) { t.ctl("endpoint", "status").prints(t.Endpoints[0]) }},
	{"endpoint status --cluster -w table", three, func(t *trial) {
		t.ctl("endpoint", "status", "--cluster", "-w", "table").prints(t.Endpoints[2])
	}},
	{"endpoint health --cluster", small | three, func(t *trial) {
		t.ctl("endpoint", "health", "--cluster").prints("is healthy")
	}},
	{"endpoint hashkv", small | large, func(t *trial) {
		revision := t.write(t.fresh(), 1, noLease)
		t.ctl("endpoint", "hashkv").prints(fmt.Sprint(", ", revision))
	}},
	{"compaction", small | large | durable, func(t *trial) {
		t.ctl("compaction", t.write([]byte(scratch), 100, noLease), "--physical").prints("compacted revision")
	}},
	{"defrag", small | large | durable, func(t *trial) { t.ctl("defrag").prints("Finished defragmenting") }},
	{"snapshot save", small | large | durable, func(t *trial) {
		path := t.freshPath()
		t.ctl("snapshot", "save", path).prints("Snapshot saved")
		check(os.Remove(path))
	}},
	{"alarm list", small, func(t *trial) { want(t.ctl("alarm", "list").run(), "") }},
	{"alarm disarm", small | durable, func(t *trial) {
		t.raiseAlarm()
		t.ctl("alarm", "disarm").prints("NOSPACE")
	}},
	{"downgrade validate", small, func(t *trial) { t.ctl("downgrade", "validate", "3.6").prints("success") }},
	{"move-leader", three, func(t *trial) {
		t.lead(0)
		target := t.memberID(1)
		t.ctl("move-leader", hex(target)).prints("transferred")
		t.clock.settle()
		t.awaitLeader(target)
	}},
	{"member list", small | three, func(t *trial) { want(countLines(t.ctl("member", "list").run()), len(t.members)) }},
	{"member add", small | durable, func(t *trial) {
		t.ctl("member", "add", "new", "--learner", "--peer-urls", t.newPeerURL()).prints("added")
		t.removeLearner()
	}},
	{"member update", small | durable, func(t *trial) {
		t.ctl("member", "update", hex(t.addLearner()), "--peer-urls", t.newPeerURL()).prints("updated")
		t.removeLearner()
	}},
	{"member remove", small | durable, func(t *trial) {
		t.ctl("member", "remove", hex(t.addLearner())).prints("removed")
	}},
}

var fileCommands = []operation{
	{"snapshot status", small | large, func(t *trial) {
		t.utl("snapshot", "status", t.snapshotFile(), "-w", "json").prints(`"totalKey"`)
	}},
	{"snapshot restore", small | large | durable, func(t *trial) { check(os.RemoveAll(t.restore())) }},
	{"hashkv of a file", small | large, func(t *trial) {
		dir := t.restore()
		t.clock.restart()
		t.utl("hashkv", filepath.Join(dir, "member", "snap", "db"), "-w", "json").prints(`"hash"`)
		check(os.RemoveAll(dir))
	}},
	{"defrag of a directory", small | large | durable, func(t *trial) {
		dir := t.restore()
		t.clock.restart()
		t.utl("defrag", "--data-dir", dir).run()
		must(os.Stat(filepath.Join(dir, "member", "snap", "db")))
		check(os.RemoveAll(dir))
	}},
}

// restore returns a new data directory from the snapshot.
func (t *trial) restore() string {
	dir := t.freshPath()
	t.utl("snapshot", "restore", t.snapshotFile(), "--data-dir", dir).run()
	must(os.Stat(filepath.Join(dir, "member", "wal")))
	return dir
}
