// Package proposal proposes commands to raft, for clients and for the member itself.
//
// A put of the user ann arrives at a follower:
//
//	rpc       checks the request and writes "ann" and the auth revision into the command's header
//	Log       proposes the command, and blocks until this member has applied it
//	raftnode  forwards it to the leader, which appends it to the log
//	apply     checks ann's permission once more, changes the store, and returns the response
//
// Commands of the member itself, such as raising an alarm, carry the user root, because apply checks permissions for every command.
package proposal
