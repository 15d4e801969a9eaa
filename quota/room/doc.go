// Package room decides what a member must do to stay below its quota, and within its disk. *Room* is the part of these
// limits that the database file does not take yet.
//
// [Decide] is a pure function, and the only one that chooses a step. The admission of writes, the automatic tasks, the
// recovery from NOSPACE, the status, the plan and the forecast all call it, so they cannot disagree. They decide only
// who acts, and when. Whether a single write fits is checked by quota.Limit, package nospace and the backend.
//
// The quota and the retention can change while a member runs. [Settings] derives both from the flags and the policy.
// Package advice chooses new values for an operator.
//
// # Two questions
//
// The quota limits the file. But the file also has free pages, unused space, and history that may be old enough to go.
// The *content* is what remains after maintenance: the size of a new file with the data and the retained history. So
// there are two questions. The first is how much room the file has left:
//
//	state   the file                                             a write
//	Ample   leaves enough room until all members had a turn      is admitted
//	Near    leaves less, so it is time for a defragmentation     is admitted
//	Full    has no room for the write; after an alarm,           waits if the content fits, and raises
//	        it counts as full from 90 % of the quota on          NOSPACE otherwise
//
// The second is which step brings the content below the *goal*, 90 % of the quota. The answer is the mildest one that
// is enough:
//
//	step          what is lost                                   who takes it
//	Defragment    nothing                                        the member
//	Compact       the history that is older than the retention   the leader
//	Shorten       more, down to --upkeep-min-retention           the leader
//	DropHistory   the whole history                              an operator
//	DeleteKeys    data, unless the quota is raised               an operator
//
// Each step ends with a defragmentation, because only that makes the file smaller. The content *fits* if one of the
// first three steps is enough, and the disk has space for the new file. The manual promises that 80 % fits, which
// leaves a margin for the estimate of the unused space. If a copy proves the estimate wrong, [UselessCopy] prevents
// the next one.
//
// # An example
//
// A member has a quota of 100 MiB, and its file has 99 MiB. A defragmentation would leave 93 MiB, and the retention
// allows a compaction that takes this to 60 MiB. A put of 2 MiB arrives. The state is Full, the step is Compact, and
// it gains 39 MiB. The content fits, so the put waits, and there is no alarm.
//
// # The disk
//
// The disk must hold the file twice: for a copy, or for the state that a member receives after an outage. So
// maintenance aims at the *target*, the smaller of the quota and half of the size to which the file can grow on its
// disk. The log needs no term of its own, because it shrinks with the free space. Writes, the forecast and the advice
// count with the whole of this size. The disk differs from the quota in two ways (disk.go):
//
//   - Free pages are room, so a compaction is enough, and the content can fit although no copy does.
//   - Other programs may take the space for a moment, so the disk never shortens the retention.
//
// # The last tombstones
//
// A compaction keeps the tombstones of its own revision. If an operator deletes everything during an alarm, no later
// revision can follow, and long keys may leave almost as much as they took. In this case, the goal is the quota itself.
// The alarm is lowered, the next write adds a revision, and a later compaction removes the tombstones.
package room
