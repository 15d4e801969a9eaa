package quota

import (
	"errors"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// ErrNoSpace is returned for a request that would make the database exceed its quota, and for any
// request that adds data while a NOSPACE alarm is active.
var ErrNoSpace = errors.New("mvcc: database space exceeded")

// DefaultBytes is the quota if none is configured.
const DefaultBytes int64 = 2 << 30

// Limit is the quota of one member.
type Limit struct {
	// MaxBytes is the value of --quota-backend-bytes. 0 means DefaultBytes, and a negative number means no limit.
	MaxBytes int64
	// Size returns the size of the database in bytes, including pending changes. It must be safe
	// for concurrent use.
	Size func() int64
}

// Admit returns ErrNoSpace if there is not enough space for r. A request that adds no data is always admitted.
func (l Limit) Admit(r *pb.InternalRaftRequest) error {
	cost, limit := Cost(r), l.Bytes()
	if cost == 0 || limit < 0 || l.Size()+cost < limit {
		return nil
	}
	return ErrNoSpace
}

// Bytes returns the effective limit. It is negative if there is none.
func (l Limit) Bytes() int64 {
	if l.MaxBytes == 0 {
		return DefaultBytes
	}
	return l.MaxBytes
}
