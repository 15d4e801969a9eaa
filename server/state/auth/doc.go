// Package auth stores users, roles and permissions. It authenticates users by password and by token.
//
// # A worked example
//
// The role reader may read the keys from "a" to "f" and from "f" to "m", and the user ann has this role. Her client sends
// her name and password to one member. Only this member does the slow password check. It then replicates the result:
//
//	CheckPassword(ann, ...)             bcrypt, some tens of milliseconds; correct at auth revision 9
//	TokenPart()                         sixteen random letters
//	   log entry 57 {authenticate ann, letters}
//	Authenticated(57, ann, letters)     on every member that applies the entry: token "letters.56" belongs to ann
//
// As in etcd, the number in the token is the index of the previous log entry. Her next request contains the token, and may
// go to any member:
//
//	Identify(token)                     Identity{ann, revision 9}
//	CheckRead(identity, "b", "k")       allowed, because ann's merged permissions are: read [a, m)
//
// A put is checked in the same way, but when it is applied. The log entry contains the user name and the auth revision, so
// all members decide alike, based on the state at that entry. If users or roles have changed in the meantime, the revision
// is too old. The result is ErrOldRevision, and the client authenticates again.
//
// # State and cost
//
// The replicated state is immutable (state.go). Each command creates a new state and publishes it with an atomic store. Checks load that
// pointer and need no lock. While authentication is off, this load is their only cost. The permissions of a user are two lists of disjoint
// intervals, which are searched by binary search (permission.go). They are computed once after each change of the user or its roles.
//
// All changes are also written to etcd's buckets auth, authRoles and authUsers, in exactly etcd's format.
//
// # Tokens
//
// Simple tokens (token.go) are created by log entries, so every member knows them. Their expiry is not a part of the
// replicated state, because it depends on the time of last use. Members tell each other which tokens are in use, and store
// hashes of the tokens (stored_tokens.go). So a client can continue after a restart, and on another member.
//
// JWTs (jwt.go) are not stored at all. They contain the user name and the revision, and are signed. The member that the
// client has called signs the token, after apply has returned the revision.
//
// # Revoked access
//
// A watcher is cancelled with "permission denied" when its user is deleted, or may no longer read all of its keys
// (lasting.go). Other streams end at their next message, and a waiting Lock or Campaign fails when its turn comes. A
// JWT ends with its user or the password, like a simple token.
//
// In two cases, a watcher can be cancelled although its user keeps access:
//
//   - After a state transfer, a user with a new password may count as a new user.
//   - If a permission is lowered, and another one of the role starts at the same key, the range is revoked and granted
//     again; see [Store.Exceeds].
package auth
