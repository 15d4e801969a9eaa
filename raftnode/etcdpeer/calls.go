package etcdpeer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// maxCallBytes limits the body of a call between members. The value is etcd's.
const maxCallBytes = 64 << 10

// maxAnswerBytes limits a response, which may contain a list of members.
const maxAnswerBytes = 16 << 20

// Conn sends calls of peerpb.Peer to a member of etcd, over HTTP. It returns the code Unimplemented for calls that etcd does not have.
type Conn struct {
	Self *Self
	URLs []string
}

var _ grpc.ClientConnInterface = Conn{}

// NewStream implements grpc.ClientConnInterface. etcd has no streaming calls.
func (c Conn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errNotEtcds
}

var errNotEtcds = status.Error(codes.Unimplemented, "etcdpeer: a member of etcd does not know this call")

// Invoke implements grpc.ClientConnInterface.
func (c Conn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	switch req := args.(type) {
	case *peerpb.MembersRequest:
		return c.members(ctx, reply.(*peerpb.MembersResponse))
	case *pb.LeaseKeepAliveRequest:
		reply := reply.(*pb.LeaseKeepAliveResponse)
		err := c.call(ctx, http.MethodPost, "/leases", plain{req}, plain{reply})
		if isNoLease(err) {
			reply.ID, err = req.ID, nil
		}
		return err
	case *pb.LeaseTimeToLiveRequest:
		reply := reply.(*pb.LeaseTimeToLiveResponse)
		err := c.call(ctx, http.MethodPost, "/leases/internal", wrapped{req}, wrapped{reply})
		if isNoLease(err) {
			reply.ID, reply.TTL, err = req.ID, -1, nil
		}
		// etcd returns an empty header. Remove it, so that the caller adds a correct one.
		reply.Header = nil
		return err
	case *pb.HashKVRequest:
		return c.call(ctx, http.MethodGet, "/members/hashkv", asJSON{struct {
			Revision int64 `json:"revision"`
		}{req.Revision}}, asJSON{reply})
	case *pb.MemberPromoteRequest:
		return c.promote(ctx, req, reply.(*pb.MemberPromoteResponse))
	}
	return errNotEtcds
}

// noLease is etcd's response for a lease that does not exist. This program's own service returns a TTL instead: 0 for a
// renewal, and -1 for a query.
const noLease = "lease not found"

func isNoLease(err error) bool { return status.Convert(err).Message() == textPrefix+noLease }

// members returns the members, the cluster version, and the ID of the cluster, which etcd sends in a header.
func (c Conn) members(ctx context.Context, reply *peerpb.MembersResponse) error {
	var list []jsonMember
	header, err := c.fetch(ctx, http.MethodGet, "/members", nil, asJSON{&list})
	if err != nil {
		return err
	}
	cluster, err := strconv.ParseUint(header.Get(headerCluster), 16, 64)
	if err != nil {
		return status.Errorf(codes.Internal, "etcdpeer: the response contains no valid cluster ID: %v", err)
	}
	versions, err := c.Versions(ctx)
	if err != nil {
		return err
	}
	reply.ClusterId, reply.Members, reply.ClusterVersion = cluster, fromJSON(list), versions.Cluster
	return nil
}

func (c Conn) promote(ctx context.Context, req *pb.MemberPromoteRequest, reply *pb.MemberPromoteResponse) error {
	var list []jsonMember
	path := "/members/promote/" + strconv.FormatUint(req.ID, 10)
	err := c.call(ctx, http.MethodPost, path, nil, asJSON{&list})
	if status.Code(err) == codes.NotFound { // etcd's text differs from the one that clients expect
		return status.Error(codes.NotFound, textPrefix+"member not found")
	}
	if err != nil {
		return err
	}
	reply.Members = fromJSON(list)
	return nil
}

// Versions is a member's response to `GET /version`.
type Versions struct {
	Server  string `json:"etcdserver"`
	Cluster string `json:"etcdcluster"`
	// Program is the version of this program. It is empty if the member runs etcd.
	Program string `json:"upkeep"`
}

// Versions returns the versions of a member, which may run etcd or this program.
func (c Conn) Versions(ctx context.Context) (Versions, error) {
	var v Versions
	err := c.call(ctx, http.MethodGet, "/version", nil, asJSON{&v})
	if err == nil && v.Server == "" {
		err = status.Error(codes.Internal, "etcdpeer: the response contains no version")
	}
	return v, err
}

// versionTimeout limits the request of CheckEtcd.
const versionTimeout = 3 * time.Second

// CheckEtcd returns an error if the member does not answer in time, or does not run etcd.
func (c Conn) CheckEtcd(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	versions, err := c.Versions(ctx)
	if err == nil && versions.Program != "" {
		err = errors.New("the member does not run etcd")
	}
	return err
}

func (c Conn) call(ctx context.Context, method, path string, req, reply form) error {
	_, err := c.fetch(ctx, method, path, req, reply)
	return err
}

func (c Conn) fetch(ctx context.Context, method, path string, req, reply form) (http.Header, error) {
	var data []byte
	if req != nil {
		var err error
		if data, err = req.encode(); err != nil {
			return nil, err
		}
	}
	response, err := c.Self.do(ctx, c.URLs, 0, func(base string) (*http.Request, error) {
		r, err := http.NewRequest(method, base+path, bytes.NewReader(data))
		if err == nil {
			c.authorize(ctx, r)
			if c.Self.ClusterID != 0 {
				r.Header.Set(headerCluster, identity.Hex(c.Self.ClusterID))
			}
		}
		return r, err
	})
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	if response.StatusCode != http.StatusOK {
		return nil, callError(response, path)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	if err := reply.decode(body); err != nil {
		return nil, status.Errorf(codes.Internal, "etcdpeer: malformed response to %s: %v", path, err)
	}
	return response.Header, nil
}

// authorize adds the token of the client whose call this member is serving.
func (c Conn) authorize(ctx context.Context, r *http.Request) {
	for _, name := range []string{"token", "authorization"} {
		if token := metadata.ValueFromIncomingContext(ctx, name); len(token) > 0 {
			r.Header.Set("Authorization", token[0])
			return
		}
	}
}

// membershipPrefix is the prefix of etcd's errors about membership.
const membershipPrefix = "membership: "

// callError returns the error of a failed call, with the code and text that a member running this program would return.
func callError(r *http.Response, path string) error {
	text := strings.TrimPrefix(strings.TrimPrefix(bodyText(r), membershipPrefix), textPrefix)
	switch r.StatusCode {
	case http.StatusNotFound:
		return status.Error(codes.NotFound, textPrefix+text)
	case http.StatusPreconditionFailed:
		return status.Error(codes.FailedPrecondition, textPrefix+text)
	case http.StatusBadRequest:
		switch {
		case strings.HasPrefix(path, "/leases"):
			return status.Error(codes.Aborted, text) // the member is not the leader
		case strings.Contains(text, "future revision"):
			// OutOfRange would mean that the member's history ends before the requested revision. But etcd also sends this text while it is
			// catching up.
			return status.Error(codes.Unavailable, text)
		}
		return status.Error(codes.OutOfRange, text)
	case http.StatusRequestTimeout, http.StatusServiceUnavailable:
		return status.Error(codes.Unavailable, text)
	}
	return status.Error(codes.Unknown, fmt.Sprintf("%s: %s", r.Status, text))
}

// form encodes and decodes a message in an HTTP body.
type form interface {
	encode() ([]byte, error)
	decode([]byte) error
}

// plain is a protobuf message without any framing.
type plain struct{ proto.Message }

func (p plain) encode() ([]byte, error) { return proto.Marshal(p.Message) }
func (p plain) decode(b []byte) error   { return proto.Unmarshal(b, p.Message) }

// wrapped is a protobuf message in field 1 of another one.
type wrapped struct{ proto.Message }

func (m wrapped) encode() ([]byte, error) {
	data, err := proto.Marshal(m.Message)
	return protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), data), err
}

func (m wrapped) decode(b []byte) error {
	number, kind, n := protowire.ConsumeTag(b)
	if n < 0 || number != 1 || kind != protowire.BytesType {
		return errors.New("no message in field 1")
	}
	data, n := protowire.ConsumeBytes(b[n:])
	if n < 0 {
		return protowire.ParseError(n)
	}
	return proto.Unmarshal(data, m.Message)
}

// asJSON is a value encoded by encoding/json.
type asJSON struct{ value any }

func (j asJSON) encode() ([]byte, error) { return json.Marshal(j.value) }
func (j asJSON) decode(b []byte) error   { return json.Unmarshal(b, j.value) }

// readCall decodes the body of a call. If the body is malformed, readCall sends an error response and returns false.
func readCall(w http.ResponseWriter, r *http.Request, req form) bool {
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxCallBytes))
	if err == nil {
		err = req.decode(data)
	}
	if err != nil {
		http.Error(w, "error unmarshalling request", http.StatusBadRequest)
	}
	return err == nil
}

func writeCall(w http.ResponseWriter, resp form) {
	data, err := resp.encode()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/protobuf")
	_, _ = w.Write(data) // an error means that the other side has disconnected
}
