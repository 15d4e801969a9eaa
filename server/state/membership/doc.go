// Package membership stores the replicated list of members and the cluster version; package reconfig proposes changes
// to them.
//
// A membership change is a raft configuration change whose context contains the member as JSON. When it is applied,
// [Cluster.Check] decides whether it is valid, based on replicated state only. Then raft switches its configuration, and
// [Cluster.Apply] records the change in the buckets `members` and `members_removed`:
//
//	change, err := membership.ParseChange(cc)        // {"id":…,"peerURLs":["http://b:2380"]}
//	err = cluster.Check(change)                      // ErrIDExists, ErrPeerURLExists, ErrIDRemoved, …
//	cluster.Apply(batch, change)
//
// The ID of a removed member is never reused. Otherwise a member that was down during its removal could vote again.
package membership
