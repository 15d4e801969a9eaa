// Package peers implements the calls between members that do not go through raft. With them, a member checks whether another one answers,
// gets the hash of its history, or copies its database.
//
// Member a copies the database of member b. To do so, it chooses a name, registers an image with this name, and requests it from b:
//
//	a  Images.Fetch    expects rebuild-K7Q…             ── RequestImage rebuild-K7Q… ──►  b
//	a  ImageArrives    checks the name, and records the progress       ◄── the file ──    b
//	a  ImageReceived   renames it to tmp-rebuild.db, and Fetch returns it
//
// An image that no call expects is rejected. Images for an online restore are the exception. Their names consist of "restore-" and the
// SHA-256 of the file, and they are staged until the command with that checksum is applied (see
// server/maintenance/restore).
//
// # Members that run etcd
//
// These do not tell each other the size of their databases, and cannot ask each other for a defragmentation. So when
// the leader maintains them, [EtcdCaller] acts as their client:
//
//	connect      connects to a published client URL, with the certificates of this member's client port
//	Status       checks that the URL leads to the right member, unlike localhost, and returns the file's size
//	Range        reads one key without a quorum, to notice a defragmentation, during which etcd answers no reads
//	Defragment   returns when the defragmentation is complete
//
// Each call uses its own connection, because there are only a few calls per minute.
package peers
