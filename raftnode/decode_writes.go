package raftnode

import (
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// putTag is the first byte of an encoded put. It is the tag of field 4 of InternalRaftRequest, length-delimited.
const putTag = 4<<3 | 2

// decodeForApply is like decodeCommands. But if all commands are writes of clients, their keys, values and user names point into data,
// because the store copies what it keeps. Other commands contain names that the state keeps, and these must not keep the whole entry
// in memory.
func decodeForApply(data []byte, dst []*pb.InternalRaftRequest) ([]*pb.InternalRaftRequest, error) {
	writes := decodeWrites(data)
	if writes == nil {
		return decodeCommands(data, dst)
	}
	for i := range writes {
		dst = append(dst, &writes[i].command)
	}
	return dst, nil
}

// decodedWrite holds a client's write together with its header and its put. So all puts of an entry need one allocation instead of three
// each, which halves the time for decoding them.
type decodedWrite struct {
	command pb.InternalRaftRequest
	header  pb.RequestHeader
	put     pb.PutRequest
}

// decodeWrites decodes an entry that contains only writes of clients. It returns nil for any other entry, including a malformed one.
func decodeWrites(data []byte) []decodedWrite {
	count, isBatch := countCommands(data)
	writes := make([]decodedWrite, count)
	for i := range writes {
		command := data
		if isBatch {
			command, data, _ = cutCommand(data)
		}
		if !writes[i].decode(command) {
			return nil
		}
	}
	return writes
}

// countCommands returns the number of commands in an encoded batch. If data contains anything else, it counts as a single command.
func countCommands(data []byte) (count int, isBatch bool) {
	for ; len(data) > 0; count++ {
		if _, data, isBatch = cutCommand(data); !isBatch {
			return 1, false
		}
	}
	return count, isBatch
}

// cutCommand splits the first command from an encoded batch. ok is false if data does not begin with such a command.
func cutCommand(data []byte) (command, rest []byte, ok bool) {
	tag, tagBytes := protowire.ConsumeVarint(data)
	if tag != batchTag {
		return nil, nil, false
	}
	command, n := protowire.ConsumeBytes(data[tagBytes:])
	if n < 0 {
		return nil, nil, false
	}
	return command, data[tagBytes+n:], true
}

// decode reports whether data is a single write of a client, with an ID in its header.
func (w *decodedWrite) decode(data []byte) bool {
	c := &w.command
	c.Header = &w.header
	if len(data) > 0 && data[0] == putTag {
		c.Put = &w.put
	}
	return c.UnmarshalVTUnsafe(data) == nil && isClientWrite(c) && c.Batch == nil && w.header.ID != 0
}
