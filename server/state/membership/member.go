package membership

import (
	"encoding/json"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/backend/schema"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Member is a member of the cluster. Its JSON form is used in the bucket `members` and in configuration changes.
type Member struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
	// LogTerm and LogIndex are the position of the last log entry that the member is known to have had. They are 0 if the member has not
	// published a position. etcd ignores these fields, and drops them when it writes the member again, as when it restores a snapshot.
	LogTerm  uint64 `json:"upkeepLogTerm,omitempty"`
	LogIndex uint64 `json:"upkeepLogIndex,omitempty"`
	// PlainLog is set if the member runs Upkeep with --plain-log, or if it has switched from Upkeep to etcd. See NeedsPlainLog.
	PlainLog bool `json:"upkeepPlainLog,omitempty"`
	// Joined is set if the member was started with --join. The cluster may then promote and remove it by itself.
	Joined bool `json:"upkeepJoined,omitempty"`
	// ConfirmsCalls is set if the member has last published itself with a program that answers a dialback.
	ConfirmsCalls bool `json:"upkeepConfirmsCalls,omitempty"`
}

// NeedsPlainLog reports whether this member needs a plain log, which contains only entries that etcd understands. A member that has always
// run etcd is recognized by its attributes: it has published client URLs, but no log position. The result is false for a member that was
// never started.
func (m Member) NeedsPlainLog() bool { return m.PlainLog || m.LogTerm == 0 && m.HasPublished() }

// Started reports whether the member has ever started. Members publish their names at each start.
func (m Member) Started() bool { return m.Name != "" }

// HasPublished reports whether the member has published its client URLs, which it does before it serves clients.
func (m Member) HasPublished() bool { return len(m.ClientURLs) > 0 }

// Proto returns the member as a message of the client API.
func (m Member) Proto() *pb.Member {
	return &pb.Member{
		ID:         m.ID,
		Name:       m.Name,
		PeerURLs:   slices.Clone(m.PeerURLs),
		ClientURLs: slices.Clone(m.ClientURLs),
		IsLearner:  m.IsLearner,
	}
}

// Key returns the member's key in its bucket.
func (m Member) Key() []byte { return schema.MemberKey(m.ID) }

// Value returns the member's value in its bucket.
func (m Member) Value() []byte {
	// Marshal cannot fail for a struct of numbers and strings.
	value, _ := json.Marshal(m)
	return value
}

// Change is a membership change.
type Change struct {
	Type   raftpb.ConfChangeType
	Member Member
	// Promote is set for an AddNode change that turns an existing learner into a voter.
	Promote bool
	// ByCluster is set for the removal of a member that no operator has requested.
	ByCluster bool
	// Forced is set for a removal by --force-new-cluster, to which no majority has agreed.
	Forced bool
}

// context is the JSON context of a configuration change.
type context struct {
	Member
	IsPromote bool `json:"isPromote,omitempty"`
	ByCluster bool `json:"upkeepByCluster,omitempty"`
	Forced    bool `json:"upkeepForced,omitempty"`
}

// ConfChange returns c in the form that raft replicates.
func (c Change) ConfChange() *raftpb.ConfChange {
	cc := &raftpb.ConfChange{Type: c.Type.Enum(), NodeId: &c.Member.ID}
	if c.Type != raftpb.ConfChangeRemoveNode || c.ByCluster || c.Forced { // etcd expects no context for a removal, and ignores it
		cc.Context, _ = json.Marshal(context{Member: c.Member, IsPromote: c.Promote, ByCluster: c.ByCluster, Forced: c.Forced})
	}
	return cc
}

// ParseChange parses a configuration change. It returns ErrMalformed if the context is invalid or belongs to another member.
func ParseChange(cc *raftpb.ConfChange) (Change, error) {
	c := Change{Type: cc.GetType(), Member: Member{ID: cc.GetNodeId()}}
	var ctx context
	err := json.Unmarshal(cc.GetContext(), &ctx)
	if c.Type == raftpb.ConfChangeRemoveNode {
		c.ByCluster, c.Forced = err == nil && ctx.ByCluster, err == nil && ctx.Forced
		return c, nil
	}
	if err != nil {
		return c, fmt.Errorf("%w: decode the context for member %x: %v", ErrMalformed, cc.GetNodeId(), err)
	}
	if ctx.ID != cc.GetNodeId() {
		return c, fmt.Errorf("%w: the change is for member %x, but its context is for member %x", ErrMalformed, cc.GetNodeId(), ctx.ID)
	}
	c.Member, c.Promote = ctx.Member, ctx.IsPromote
	c.Member.IsLearner = c.Type == raftpb.ConfChangeAddLearnerNode
	return c, nil
}
