// Package refusal says why a peer refuses this member. Peers send the reason as text, which only this package
// interprets. A new reason needs a field in the message instead of another text.
package refusal

import (
	"errors"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/etcdpeer"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
)

// Reason says why a peer refuses this member.
type Reason int

const (
	// None means that the peer accepts this member.
	None Reason = iota
	// Removed means that the cluster has removed this member.
	Removed
	// OtherLineage means that the peer has the same cluster ID, but one side was forced, restored or copied.
	OtherLineage
	// OtherCluster means that the peer has another cluster ID.
	OtherCluster
	// OtherMember means that the call has reached the right cluster, but the wrong member.
	OtherMember
	// OtherReason stands for any text that is meant only for people.
	OtherReason
)

// Of returns the refusal in an answer. It is never OtherCluster or OtherMember, because an answer has the IDs of
// its sender.
func Of(a *peerpb.JoiningAnswer) Reason {
	switch a.Refusal {
	case "":
		return None
	case phrases.IDRemoved:
		return Removed
	case transport.ErrOtherLineage.Error():
		return OtherLineage
	}
	return OtherReason
}

// OfStream returns the refusal in the error of a Raft stream. The peer may run Upkeep or etcd.
func OfStream(err error) Reason {
	switch {
	case err == nil:
		return None
	case errors.Is(err, etcdpeer.ErrRemoved), strings.Contains(err.Error(), phrases.IDRemoved):
		return Removed
	case errors.Is(err, transport.ErrOtherLineage):
		return OtherLineage
	case errors.Is(err, transport.ErrMemberMismatch):
		return OtherMember
	case strings.Contains(err.Error(), phrases.OtherCluster):
		return OtherCluster
	}
	return OtherReason
}
