package wide

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// etcdctl has neither diff nor undo. Its side runs the shortest script with the same result, which unlike undo does not
// look for later writes or ended leases.
var historyCommands = []operation{
	{"watch --rev", small | large, func(t *trial) {
		first := t.history()
		last := t.ctl("watch", "--prefix", stored, "--rev", first).lines(3 * changedKeys)
		want(last, string(t.values[t.written[changedKeys-1]]))
	}},
	{"diff of two revisions", small | large, func(t *trial) {
		changes := t.recentChanges()
		diff := t.diffOnEtcd
		if t.Ours {
			diff = func(from, to int64) string { return t.ctl("diff", from, to).exits(1) }
		}
		want(strings.Count(diff(changes.first-1, changes.last), scratch), changedKeys)
	}},
	{"undo of a deletion of 1,000 keys", small | large | durable, func(t *trial) {
		prefix := t.fill(1000, noLease)
		deletion := must(t.plain.DeleteRange(t.ctx, &pb.DeleteRangeRequest{Key: prefix, RangeEnd: end(prefix)}))
		if t.Ours {
			t.ctl("undo", deletion.Header.Revision).run()
		} else {
			t.undoOnEtcd(prefix, deletion.Header.Revision)
		}
		want(t.count(prefix), 1000)
	}},
}

// diffOnEtcd lists all keys at both revisions, and compares the lists with diff(1).
func (t *trial) diffOnEtcd(from, to int64) string {
	var files []string
	for _, revision := range []int64{from, to} {
		file := must(os.CreateTemp(t.dir, "list"))
		defer os.Remove(file.Name())
		defer file.Close()
		t.ctl("get", "--prefix", "", "--rev", revision).into(file, 0)
		files = append(files, file.Name())
	}
	return t.command("diff", files...).exits(1)
}

// undoOnEtcd reads the keys before their deletion, and puts them in as few transactions as possible.
func (t *trial) undoOnEtcd(prefix []byte, deletion int64) {
	var before struct{ Kvs []struct{ Key, Value []byte } }
	check(json.Unmarshal([]byte(t.ctl("get", "--prefix", prefix, "--rev", deletion-1, "-w", "json").run()), &before))
	for pairs := range slices.Chunk(before.Kvs, txnOps) {
		var puts strings.Builder
		for _, pair := range pairs {
			fmt.Fprintf(&puts, "put %s %s\n", pair.Key, pair.Value)
		}
		t.ctl("txn").withInput("\n" + puts.String() + "\n\n").prints("SUCCESS")
	}
}
