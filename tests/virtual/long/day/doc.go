// Package day simulates a day of a cluster with three members that maintains itself, in virtual time.
//
// Clients write, read, hold leases and watch. The members keep an hour of history, defragment themselves within a time
// window, take full and incremental backups, and compare their data. Meanwhile, the test plays episodes in a random
// order: leaders move and die, a member is down or cut off for an hour, the quota is exceeded, a bit flips in a
// database file. A failure looks like this:
//
//	day_test.go: seed 7: 13:04:10 begun defrag m1: m2 has been down since 12:58:00
//
// `UPKEEP_TEST_SEED=7 go test ./tests/virtual/long/day` repeats this day.
//
// The test checks the following:
//
//   - history_test.go: watchers receive every revision exactly once, and the same changes on all members. No acknowledged
//     write is missing. A read at an old revision returns the state at that revision, and so does a restore.
//   - scheduler_test.go: every maintenance task was allowed to begin when it did.
//   - At the end, all members have the same hash, and their files are not too large. In addition, tests/cluster runs its
//     usual checks, for example that the members never executed two tasks at the same time.
package day
