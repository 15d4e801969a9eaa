package apply

import (
	"errors"

	"github.com/upkeep-kv/upkeep/mvcc/lease"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// Authenticated is the result of an authentication. With --auth-token=simple, it contains the token. With JWTs, Token
// is empty, and the member that the client has called signs a token for Identity.
type Authenticated struct {
	*pb.AuthenticateResponse
	Identity auth.Identity
}

// caller returns the user who has sent r, as authenticated by the member that proposed r.
func caller(r *pb.InternalRaftRequest) auth.Identity {
	return auth.Identity{Username: r.Header.GetUsername(), Revision: r.Header.GetAuthRevision()}
}

// NeedsRoot reports whether r requires the role root.
func NeedsRoot(r *pb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil || r.AuthUserAdd != nil || r.AuthUserDelete != nil ||
		r.AuthUserChangePassword != nil || r.AuthUserGrantRole != nil || r.AuthUserRevokeRole != nil ||
		r.AuthUserList != nil || r.AuthRoleList != nil || r.AuthRoleAdd != nil || r.AuthRoleDelete != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

// authorize returns an error unless the caller has the permissions for the keys of r. It does not check compactions and
// alarms, because members also propose them on their own. Clients need the role root for these commands, which is
// checked before the proposal.
func (m *Machine) authorize(r *pb.InternalRaftRequest) error {
	id := caller(r)
	switch {
	case r.Put != nil:
		return m.authorizePut(id, r.Put, r.Put.Lease)
	case r.DeleteRange != nil:
		return authorizeDelete(m.Auth, id, r.DeleteRange)
	case r.Txn != nil:
		return m.authorizeTxn(id, r.Txn)
	case r.Range != nil:
		return m.Auth.CheckRead(id, r.Range.Key, r.Range.RangeEnd)
	case r.LeaseRevoke != nil:
		return m.authorizeLease(id, r.LeaseRevoke.ID)
	}
	return nil
}

// authorizePut returns an error unless id has the permissions for r. leaseID is the lease of r, or 0 if it needs no
// check.
func (m *Machine) authorizePut(id auth.Identity, r *pb.PutRequest, leaseID int64) error {
	if err := m.Auth.CheckWrite(id, r.Key, nil); err != nil {
		return err
	}
	if leaseID != 0 {
		if err := m.authorizeLease(id, leaseID); err != nil {
			return err
		}
	}
	if r.PrevKv {
		return m.Auth.CheckRead(id, r.Key, nil)
	}
	return nil
}

// authorizeLease returns an error unless id may write all keys of the lease. The permission is needed to revoke the lease, which deletes
// these keys, and to attach another key to the lease.
func (m *Machine) authorizeLease(id auth.Identity, leaseID int64) error {
	if m.Auth.CheckRoot(id) == nil {
		return nil
	}
	keys, err := m.Lessor.Keys(leaseID)
	if errors.Is(err, lease.ErrNotFound) {
		return nil // the lease does not exist, so the command fails later with this error
	}
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := m.Auth.CheckWrite(id, []byte(key), nil); err != nil {
			return err
		}
	}
	return nil
}

// Permissions checks the permissions of an identity. *auth.Store implements it.
type Permissions interface {
	CheckRead(id auth.Identity, key, end []byte) error
	CheckWrite(id auth.Identity, key, end []byte) error
}

func authorizeDelete(p Permissions, id auth.Identity, r *pb.DeleteRangeRequest) error {
	if err := p.CheckWrite(id, r.Key, r.RangeEnd); err != nil || !r.PrevKv {
		return err
	}
	return p.CheckRead(id, r.Key, r.RangeEnd)
}

// authorizeTxn returns an error unless id has the permissions for all comparisons and operations of a transaction. This
// includes nested transactions, and the branch that is not executed.
func (m *Machine) authorizeTxn(id auth.Identity, r *pb.TxnRequest) error {
	checked := map[int64]bool{} // a check visits all keys of a lease, so it is not repeated for each put
	return authorizeTxn(m.Auth, id, r, func(put *pb.PutRequest) error {
		if put.Lease == 0 || checked[put.Lease] {
			return m.authorizePut(id, put, 0)
		}
		checked[put.Lease] = true
		return m.authorizePut(id, put, put.Lease)
	})
}

// AuthorizeReadTxn returns an error unless id may read the keys of all comparisons and ranges in r. r must not contain
// other operations. Such a transaction does not go through the log.
func AuthorizeReadTxn(p Permissions, id auth.Identity, r *pb.TxnRequest) error {
	return authorizeTxn(p, id, r, func(*pb.PutRequest) error { return nil })
}

// MayWrite reports whether id may currently write the keys of r. Permissions can change before r is applied, so they are
// checked again during apply.
func MayWrite(p Permissions, id auth.Identity, r *pb.InternalRaftRequest) bool {
	put := func(put *pb.PutRequest) error { return p.CheckWrite(id, put.Key, nil) }
	switch {
	case r.Put != nil:
		return put(r.Put) == nil
	case r.DeleteRange != nil:
		return authorizeDelete(p, id, r.DeleteRange) == nil
	case r.Txn != nil:
		return authorizeTxn(p, id, r.Txn, put) == nil
	}
	return true
}

func authorizeTxn(p Permissions, id auth.Identity, r *pb.TxnRequest, put func(*pb.PutRequest) error) error {
	for _, c := range r.Compare {
		if err := p.CheckRead(id, c.Key, c.RangeEnd); err != nil {
			return err
		}
	}
	for _, ops := range [2][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			var err error
			switch op := op.GetRequest().(type) {
			case *pb.RequestOp_RequestRange:
				err = p.CheckRead(id, op.RequestRange.GetKey(), op.RequestRange.GetRangeEnd())
			case *pb.RequestOp_RequestPut:
				err = put(op.RequestPut)
			case *pb.RequestOp_RequestDeleteRange:
				err = authorizeDelete(p, id, op.RequestDeleteRange)
			case *pb.RequestOp_RequestTxn:
				err = authorizeTxn(p, id, op.RequestTxn, put)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
