// Package executor executes on one member the tasks that package maintenance plans, and collects the figures for the
// plans.
//
// As an example, m1 leads, and the database of m2 is half empty:
//
//	ClusterView       on m1, collects the figures of all members: m2 has 1.0 GiB, of which 400 MiB are in use
//	coordinator       on m1, plans a defragmentation of m2 and opens the task in the replicated schedule
//	agent             on m2, sees the task and calls the worker for its kind
//	workers           on m2, defragment the database and report through the log
//	coordinator       on m1, opens the next task
//
// Every [Executor] has all of these parts. The agent always runs; the coordinator and the integrity checker
// act only while their member leads.
//
// While the log must be plain (see package proposal), it cannot contain the schedule. The leader then keeps a schedule in memory, and
// calls the other members directly. See plainSchedule.
package executor
