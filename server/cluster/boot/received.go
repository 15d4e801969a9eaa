package boot

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// CorrectMembers corrects the members in a database that a leader with etcd has sent. snap is from the message that came with it. Because
// of defects in etcd, the database may contain removed members, or learners that have been promoted. Names and client URLs may also be
// missing. When a member starts from a database of etcd, correctMembers and loadMembers correct it in the same way.
func CorrectMembers(path string, snap *raftpb.Snapshot) error {
	file, err := backend.OpenFile(context.Background(), path)
	if err != nil {
		return err
	}
	var corrections writes
	members, sent := membership.New(0, 0), newMembership()
	if err = members.Load(file.Scan); err == nil {
		if store, err := snapfile.ReadStore(snap.GetData()); err == nil { // later releases of etcd may send no such data
			sent.load(store)
		}
		members.Correct(&corrections, snap.GetMetadata().GetConfState())
		addAttributes(&corrections, members, sent.cluster)
	}
	if err = errors.Join(err, file.Close()); err != nil || len(corrections) == 0 {
		return err
	}
	return backend.Edit(path, corrections)
}

// addAttributes adds the names and client URLs that the database lacks, because early releases of etcd 3.5 write them only to the v2 store.
// Without them, clients do not find the member, and Upkeep does not recognize that it runs etcd. inStore contains the members according to
// the v2 store.
func addAttributes(batch membership.Batch, members, inStore *membership.Cluster) {
	for _, m := range inStore.Members() {
		if known, found := members.Member(m.ID); found && !known.HasPublished() && m.HasPublished() {
			members.SetAttributes(batch, m)
		}
	}
}
