// Package schedule keeps the replicated schedule of maintenance: the open task, the runs that operators have requested,
// the policy, the latest outcomes, and the events.
//
// Commands reach the schedule through the log. So every member has the same schedule, and a new leader continues where
// the previous one stopped. One invariant makes maintenance safe: at most one task is open. For example, the
// defragmentation of member 2 consists of these commands:
//
//	begin    {member 2, kind DEFRAG, reason "free 612 MiB …"}   refused while another task is open
//	progress {task 7, incarnation 0x51…, "copying", 120/400}    member 2 has started, and reports its progress
//	finish   {task 7, outcome {DONE, 1.0 GiB → 400 MiB}}        the next task may begin
//
// Operators can follow the task on any member, by its events and its progress.
//
// The package does not read the clock: all times come from the commands. Every member refuses the same commands, with the
// same errors, such as [ErrBusy], [ErrPaused], [ErrStale] and [ErrNotOpen].
//
// The schedule also contains the limits that operators set for prefixes and users. Package quota/limits defines their meaning.
//
// The state and up to 1000 events are stored in the bucket `upkeep` of the database. Package backend/schema describes
// their format.
package schedule
