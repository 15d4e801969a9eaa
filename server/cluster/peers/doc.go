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
// SHA-256 of the file, and they are staged until the command with that checksum is applied (see server/maintenance/restore).
package peers
