package compat

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// officer generates requests about users and roles. It uses few names, so that requests affect each other. The embedded
// generator creates the requests about keys.
type officer struct {
	*generator
	hash string // bcrypt hash of the password "pw1", in base64
	// ends contains the range ends that were granted so far, by role and key.
	ends map[[2]string][]string
}

func (o *officer) user() string {
	return []string{"root", "u0", "u1", "u2", "u3", "u0", "u1", ""}[o.IntN(8)]
}
func (o *officer) role() string     { return []string{"root", "r0", "r1", "r2", "r0", "r1", ""}[o.IntN(7)] }
func (o *officer) password() string { return fmt.Sprint("pw", o.IntN(2)) }

// next returns a random step of a random user.
func (o *officer) next() step {
	st := o.act()
	if _, watches := st.req.(*pb.WatchRequest); !watches { // a watch stream stays on its member
		st.member = o.IntN(o.members)
	}
	if o.members > 1 {
		linearize(st.req)
	}
	return o.overJSON(st)
}

func (o *officer) act() step {
	st := step{user: o.user()}
	switch n := o.IntN(100); {
	case n < 45:
		st.req = o.generator.request()
		removeEmptyRanges(st.req)
	case n < 47:
		r := o.generator.ranged()
		removeEmptyRanges(r)
		st.req, st.method = r, rangeStream
	case n < 59:
		return step{req: &pb.AuthenticateRequest{Name: o.user(), Password: o.password()}}
	case n < 62:
		return o.watch(st.user, 2)
	case n < 70:
		st.req = o.operation()
	case n < 74:
		st.req = o.question()
	default:
		if !o.oneIn(6) {
			st.user = "root"
		}
		st.req = o.order()
	}
	return st
}

func (o *officer) question() proto.Message {
	return []proto.Message{
		&pb.AuthStatusRequest{}, &pb.AuthUserGetRequest{Name: o.user()}, &pb.AuthRoleGetRequest{Role: o.role()},
		&pb.AuthUserListRequest{}, &pb.AuthRoleListRequest{},
	}[o.IntN(5)]
}

func (o *officer) order() proto.Message {
	switch n := o.IntN(40); {
	case n < 5:
		r := &pb.AuthUserAddRequest{Name: o.user(), Password: o.password()}
		if o.oneIn(4) {
			r.Options = &authpb.UserAddOptions{NoPassword: o.oneIn(2)}
		}
		return r
	case n < 6:
		return &pb.AuthUserDeleteRequest{Name: o.user()}
	case n < 8:
		r := &pb.AuthUserChangePasswordRequest{Name: o.user(), Password: o.password()}
		if o.oneIn(3) {
			r.Password, r.HashedPassword = "", o.hash
		}
		return r
	case n < 15:
		return &pb.AuthUserGrantRoleRequest{User: o.user(), Role: o.role()}
	case n < 18:
		return &pb.AuthUserRevokeRoleRequest{Name: o.user(), Role: o.role()}
	case n < 21:
		return &pb.AuthRoleAddRequest{Name: o.role()}
	case n < 22:
		return &pb.AuthRoleDeleteRequest{Role: o.role()}
	case n < 32:
		r := &pb.AuthRoleGrantPermissionRequest{Name: o.role()}
		if !o.oneIn(20) {
			r.Perm = &authpb.Permission{PermType: authpb.Permission_Type(o.IntN(3)), Key: o.key(), RangeEnd: o.end()}
			o.avoidLowering(r)
		}
		return r
	case n < 35:
		return &pb.AuthRoleRevokePermissionRequest{Role: o.role(), Key: o.key(), RangeEnd: o.end()}
	case n < 39:
		return &pb.AuthEnableRequest{}
	}
	return &pb.AuthDisableRequest{}
}

// avoidLowering keeps a grant from lowering a permission that starts at the same key as another one of the role. etcd may then keep the old
// permission, and Upkeep removes it.
func (o *officer) avoidLowering(r *pb.AuthRoleGrantPermissionRequest) {
	if o.ends == nil {
		o.ends = map[[2]string][]string{}
	}
	start, end := [2]string{r.Name, string(r.Perm.Key)}, string(r.Perm.RangeEnd)
	if !slices.Contains(o.ends[start], end) {
		o.ends[start] = append(o.ends[start], end)
	} else if len(o.ends[start]) > 1 {
		r.Perm.PermType = authpb.Permission_READWRITE
	}
}

// closeEndangeredWatches closes the watch streams from which a step may take the permission. Upkeep would cancel their
// watchers, and etcd would not.
func (p *pair) closeEndangeredWatches(st step) error {
	for n, w := range p.ours.streams {
		if !endangers(st.req, w.user) {
			continue
		}
		if err := p.closeWatch(n); err != nil {
			return err
		}
	}
	return nil
}

func endangers(req proto.Message, user string) bool {
	switch r := req.(type) {
	case *pb.AuthEnableRequest: // a stream that was opened without authentication has no user
		return true
	case *pb.AuthUserChangePasswordRequest:
		return user == r.Name
	case *pb.AuthUserDeleteRequest, *pb.AuthUserRevokeRoleRequest, *pb.AuthRoleDeleteRequest,
		*pb.AuthRoleGrantPermissionRequest, *pb.AuthRoleRevokePermissionRequest:
		return user != "" && user != "root"
	}
	return false
}

// spoilSignedToken makes the JWT of a user invalid after a request has deleted the user or changed its password. Upkeep
// would refuse this token for all requests, and etcd only for those about keys.
func (s *side) spoilSignedToken(req proto.Message) {
	switch req.(type) {
	case *pb.AuthUserChangePasswordRequest, *pb.AuthUserDeleteRequest:
		name := req.(interface{ GetName() string }).GetName()
		s.mu.Lock()
		defer s.mu.Unlock()
		if strings.Count(s.mu.tokens[name], ".") == 2 {
			s.mu.tokens[name] = "spoiled"
		}
	}
}

// removeEmptyRanges removes each range end that is lower than its key. Such a range contains no key, and etcd sometimes
// permits and sometimes refuses it, depending on the internal structure of the user's permissions.
func removeEmptyRanges(req proto.Message) {
	switch r := req.(type) {
	case *pb.RangeRequest:
		r.RangeEnd = validEnd(r.Key, r.RangeEnd)
	case *pb.DeleteRangeRequest:
		r.RangeEnd = validEnd(r.Key, r.RangeEnd)
	case *pb.TxnRequest:
		for _, c := range r.Compare {
			c.RangeEnd = validEnd(c.Key, c.RangeEnd)
		}
		for _, op := range slices.Concat(r.Success, r.Failure) {
			switch {
			case op.GetRequestRange() != nil:
				removeEmptyRanges(op.GetRequestRange())
			case op.GetRequestDeleteRange() != nil:
				removeEmptyRanges(op.GetRequestDeleteRange())
			case op.GetRequestTxn() != nil:
				removeEmptyRanges(op.GetRequestTxn())
			}
		}
	}
}

func validEnd(key, end []byte) []byte {
	if len(end) > 0 && !bytes.Equal(end, []byte{0}) && bytes.Compare(end, key) < 0 {
		return nil
	}
	return end
}

// users returns the contents of the buckets for users and roles. Password hashes have random salts, so each hash is
// replaced by its password.
func users(t *testing.T, m *proc.Member) (out []string) {
	t.Helper()
	db, err := bolt.Open(filepath.Join(m.DataDir, "member", "snap", "db"), 0o600, &bolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.View(func(tx *bolt.Tx) error {
		for _, bucket := range []schema.Bucket{schema.Auth, schema.AuthRoles, schema.AuthUsers} {
			if err := tx.Bucket(bucket.Bytes()).ForEach(func(k, v []byte) error {
				v = bytes.Clone(v)
				if at := bytes.Index(v, []byte("$2a$04$")); bucket == schema.AuthUsers && at >= 0 {
					hash := v[at:min(at+60, len(v))]
					of := "unknown"
					for _, password := range []string{"pw0", "pw1"} {
						if bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil {
							of = password
						}
					}
					copy(hash, fmt.Sprintf("%-60s", of))
				}
				out = append(out, fmt.Sprintf("%s %s=%x", bucket, k, v))
				return nil
			}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}
