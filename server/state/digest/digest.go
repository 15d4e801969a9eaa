// Package digest compares the parts of the replicated state that HashKV does not cover, such as users and leases.
//
// These parts have no revisions, so the members must hash them at the same entry of the log. They use the entry that
// begins the maintenance task:
//
//	entry 70  grant lease 7
//	entry 71  begin task 12, a comparison   each member pins its state, and hashes it in the background
//	entry 72  revoke lease 7
//
// The leader then requests the digests for task 12. They include lease 7, however far each member has come.
package digest

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/leasepb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Digest has the hash of each part of the state, by the name of the part.
type Digest map[string]uint64

// A member raises short TTLs to one and a half of its own election timeout, which is at most 50 s. So the part "leases"
// ignores differences below longestMinTTL seconds, and the part shortTTLs never accuses a member.
const (
	longestMinTTL = 75
	shortTTLs     = "TTLs of the leases"
)

// These parts are the member list.
const members, removedMembers = "members", "removed members"

// parts lists the hashed buckets. The function shared, if set, reduces a value to what all members must have in common.
var parts = []struct {
	name   string
	bucket schema.Bucket
	shared func(value []byte) []byte
}{
	{"alarms", schema.Alarm, nil},
	{"authentication", schema.Auth, nil},
	{"users", schema.AuthUsers, nil},
	{"roles", schema.AuthRoles, nil},
	{"leases", schema.Lease, leaseWith(longestMinTTL)},
	{shortTTLs, schema.Lease, leaseWith(0)},
	{members, schema.Members, memberRole},
	{removedMembers, schema.MembersRemoved, func([]byte) []byte { return nil }}, // etcd stores no reason
}

// leaseWith reduces a lease to its ID and its TTL. A feature gate of each member decides whether it also stores the
// remaining time.
func leaseWith(minTTL int64) func([]byte) []byte {
	return func(value []byte) []byte {
		var lease leasepb.Lease
		if lease.UnmarshalVT(value) != nil {
			return value
		}
		return binary.AppendVarint(binary.AppendVarint(nil, lease.ID), max(lease.TTL, minTTL))
	}
}

// memberRole leaves out the fields that a member publishes at each start. etcd drops some of them.
func memberRole(value []byte) []byte {
	var m membership.Member
	if json.Unmarshal(value, &m) != nil {
		return value
	}
	return fmt.Appendf(nil, "%x %q %t", m.ID, m.PeerURLs, m.IsLearner)
}

// addBuckets adds the hashes of the buckets. Each is a sum, so the order of the pairs does not matter.
func (d Digest) addBuckets(view *backend.AppliedView) error {
	var pair []byte
	for _, part := range parts {
		sum := uint64(0)
		err := view.Each(part.bucket, func(k, v []byte) {
			if part.shared != nil {
				v = part.shared(v)
			}
			pair = append(append(binary.AppendUvarint(pair[:0], uint64(len(k))), k...), v...)
			hash := sha256.Sum256(pair)
			sum += binary.BigEndian.Uint64(hash[:])
		})
		if err != nil {
			return err
		}
		d[part.name] = sum
	}
	return nil
}
