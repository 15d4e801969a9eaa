package raftnode

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// A plain log contains only entries that etcd understands. Each of them has a single command, and none has a command that exists only in
// this program. A plain log is needed while a member of the cluster runs etcd, because etcd exits when it applies an entry that it does not
// understand. Config.PlainLog reports when this is the case.

// ErrPlainLog means that the command was refused, because the log currently has to be plain and etcd does not understand the command. It
// was not applied and never will be.
var ErrPlainLog = errors.New("raftnode: the log may contain only commands that etcd understands")

// Field numbers of InternalRaftRequest. The ID and the header do not determine the kind of a command. Fields with the number firstOwnField
// or a higher one exist only in this program.
const (
	idField        = 1
	alarmField     = 10
	headerField    = 100
	versionField   = 1300 // sets the cluster version
	downgradeField = 1302 // starts or cancels a downgrade
	firstOwnField  = 20000
)

// IsPlain reports whether etcd can apply an entry. It also returns true for data that is not a command: such data was written by etcd up to
// 3.5, which also logged requests to its v2 store.
func IsPlain(e *raftpb.Entry) bool { return commandIn(e) < firstOwnField }

func isPlain(data []byte) bool { return commandOf(data) < firstOwnField }

// commandIn returns the number of the field that determines the kind of the command in an entry. It returns 0 if there is none, as in a
// configuration change.
func commandIn(e *raftpb.Entry) protowire.Number {
	if e.GetType() != raftpb.EntryNormal {
		return 0
	}
	return commandOf(e.GetData())
}

// commandOf returns the number of the field that determines the kind of an encoded command, or 0 if there is none.
func commandOf(data []byte) protowire.Number {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return 0
		}
		if number != idField && number != headerField {
			return number
		}
		value := protowire.ConsumeFieldValue(number, kind, data[n:])
		if value < 0 {
			return 0
		}
		data = data[n+value:]
	}
	return 0
}

// isOwn reports whether a command exists only in this program.
func isOwn(r *pb.InternalRaftRequest) bool {
	return r.RetentionSample != nil || r.Maintenance != nil || r.OnlineRestore != nil
}

// plainLog reports whether the log currently has to be plain.
func (c *Config) plainLog() bool { return c.PlainLog != nil && c.PlainLog() }

// coalesces reports whether commands may currently share an entry.
func (c *Config) coalesces() bool { return c.Coalesce && !c.plainLog() }

// makePlain converts entries that another member has forwarded. That member may not know yet that the log has to be plain, because it has
// not applied the entry that says so. Each command of a batch gets its own entry. Commands that etcd does not understand are returned as
// refused.
func makePlain(ents []*raftpb.Entry) (plain, refused []*raftpb.Entry) {
	for _, e := range ents {
		if IsPlain(e) {
			plain = append(plain, e)
			continue
		}
		for _, command := range commandsIn(e.GetData()) {
			if isPlain(command) {
				plain = append(plain, &raftpb.Entry{Data: command})
			} else {
				refused = append(refused, &raftpb.Entry{Data: command})
			}
		}
	}
	return plain, refused
}

// commandsIn returns the encoded commands of an entry, which contains either one command or a batch.
func commandsIn(data []byte) (commands [][]byte) {
	if commandOf(data) != firstOwnField {
		return [][]byte{data}
	}
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, kind, data[n:])
		if size < 0 {
			break
		}
		if number == firstOwnField {
			command, _ := protowire.ConsumeBytes(data[n:])
			commands = append(commands, command)
		}
		data = data[n+size:]
	}
	return commands
}
