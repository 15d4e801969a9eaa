package raftnode

import (
	"encoding/json"
	"errors"
	"path"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// decodeCommands appends the commands of an entry to dst. The commands do not share memory with data.
func decodeCommands(data []byte, dst []*pb.InternalRaftRequest) ([]*pb.InternalRaftRequest, error) {
	if len(data) == 0 {
		return dst, nil
	}
	req := &pb.InternalRaftRequest{}
	if err := req.UnmarshalVT(data); err != nil {
		old, legacyErr := decodeV2(data)
		if legacyErr == nil {
			if old == nil {
				return dst, nil
			}
			return append(dst, old), nil
		}
		if !unmarshalLeniently(data, req) {
			return nil, errors.Join(err, legacyErr)
		}
	}
	if len(req.Batch) > 0 {
		return append(dst, req.Batch...), nil
	}
	return append(dst, req), nil
}

// decodeForApply is like decodeCommands. But if all commands are writes of clients, their keys, values and user names
// point into data, so that large values are not in memory once more: the store copies what it keeps. Other commands
// contain names that the state keeps, and these must not keep the whole entry in memory.
func decodeForApply(data []byte, dst []*pb.InternalRaftRequest) ([]*pb.InternalRaftRequest, error) {
	req := &pb.InternalRaftRequest{}
	if req.UnmarshalVTUnsafe(data) != nil {
		return decodeCommands(data, dst)
	}
	commands := req.Batch
	if len(commands) == 0 {
		commands = []*pb.InternalRaftRequest{req}
	}
	for _, c := range commands {
		if !isClientWrite(c) {
			return decodeCommands(data, dst)
		}
	}
	return append(dst, commands...), nil
}

// unmarshalLeniently decodes a command as etcd does. A client may send a field with the wrong wire type to a member that runs etcd. That
// member treats the field as unknown, but still writes the command to the log. UnmarshalVT refuses such a command.
func unmarshalLeniently(data []byte, to *pb.InternalRaftRequest) bool {
	to.Reset()
	return proto.Unmarshal(data, to) == nil
}

// v2Request is a request to the v2 store of etcd, which existed up to 3.5.
type v2Request struct {
	id                 uint64
	method, key, value string
}

var errNotCommand = errors.New("neither a command nor a request to the v2 store")

// parseV2 reads the relevant fields: ID (1), method (2), path (3) and value (4).
func parseV2(data []byte) (v2Request, error) {
	var r v2Request
	for len(data) > 0 {
		num, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return r, protowire.ParseError(n)
		}
		data = data[n:]
		n = protowire.ConsumeFieldValue(num, typ, data)
		if n < 0 {
			return r, protowire.ParseError(n)
		}
		switch {
		case num == 1 && typ == protowire.VarintType:
			r.id, _ = protowire.ConsumeVarint(data)
		case num >= 2 && num <= 4 && typ == protowire.BytesType:
			v, _ := protowire.ConsumeBytes(data)
			*[]*string{&r.method, &r.key, &r.value}[num-2] = string(v)
		}
		data = data[n:]
	}
	if r.method != "SYNC" && (r.key == "" || r.key[0] != '/') {
		return r, errNotCommand
	}
	return r, nil
}

// changesKeys reports whether the request is a client's write. Other requests in the log read keys, or were made by the server itself, for
// example to publish members and versions.
func (r v2Request) changesKeys() bool {
	return strings.HasPrefix(r.key, "/1/") && r.method != "GET" && r.method != "QGET"
}

// decodeV2 decodes an entry in which etcd up to 3.5 published a member's attributes or the cluster version. It returns the command that has
// the same effect today, or nil if there is none.
func decodeV2(data []byte) (*pb.InternalRaftRequest, error) {
	r, err := parseV2(data)
	if err != nil {
		return nil, err
	}
	req := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: r.id}}
	dir, last := path.Split(r.key)
	switch {
	case r.method != "PUT":
		return nil, nil
	case r.key == "/0/version":
		req.ClusterVersionSet = &pb.ClusterVersionSetRequest{Ver: r.value}
		return req, nil
	case last == "attributes" && path.Dir(path.Clean(dir)) == "/0/members":
		member, err := strconv.ParseUint(path.Base(dir), 16, 64)
		if err != nil {
			return nil, err
		}
		var attributes struct {
			Name       string   `json:"name"`
			ClientURLs []string `json:"clientURLs"`
		}
		if err := json.Unmarshal([]byte(r.value), &attributes); err != nil {
			return nil, err
		}
		req.ClusterMemberAttrSet = &pb.ClusterMemberAttrSetRequest{
			Member_ID:        member,
			MemberAttributes: &pb.Attributes{Name: attributes.Name, ClientUrls: attributes.ClientURLs},
		}
		return req, nil
	}
	return nil, nil
}
