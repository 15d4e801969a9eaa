// Package membership compares the membership rules of Upkeep and etcd: the IDs of members and clusters, and which
// changes are accepted or refused.
//
// # A worked example
//
// The same script runs on three members of each program. Each step adds a line to the transcript:
//
//	add a voter with the URL of another    etcdserver: Peer URLs already exists
//	promote a learner that never started   etcdserver: can only promote a learner member which is in sync with leader
//	put on a learner                       etcdserver: rpc not supported for learner
//
// The two transcripts must be equal. The IDs are read from the logs that both programs write when they start with the
// same flags.
package membership
