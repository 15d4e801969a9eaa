// Package nospace raises the NOSPACE alarm of a member, and makes room to avoid it.
//
// For example, a put of 1 MiB arrives at a member whose file has 15.9 of 16 MiB. [Guard.Admit] proposes the alarm, and
// then refuses the put (guard.go). If the [RoomMaker] can compact or defragment (room.go), the put waits for that
// instead (wait.go). A disk that is nearly full raises the same alarm (disk.go).
//
// The comment of package quota says what happens before and after.
package nospace
