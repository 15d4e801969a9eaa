// Package replay runs tests/simulation so that a seed determines every event, and searches for seeds that fail.
//
// In a synctest bubble, time is virtual, but Go's runtime still leaves much to chance: which goroutine runs next, which case of a select is taken,
// which of two timers fires first, the order of a map, and the moment at which a goroutine is preempted. [Build] compiles the simulation with a few
// edits to the runtime, which take all these choices from one seeded generator (overlay.go). [Program.Run] starts a process for each run, with one
// processor, and without any timer in real time. Even the moments of garbage collections follow from the seed. The
// simulation seeds crypto/rand itself.
//
// The edits are applied to the files of the installed Go, in an overlay of the build. No other program is built with them.
//
// A run is a function of the seed, the source code, the version of Go and the kind of processor. Any change to the code can lead a seed to another
// run. So a seed is not a regression test: write a test that takes the steps which [Shrink] has left.
//
// A goroutine is switched only when it blocks or takes a lock (see tests/support/simlock), so a replay cannot find a
// data race. The same simulation also runs with the ordinary runtime and the race detector.
//
// # The result of a search
//
// A search that passes ends with the rare states that no seed has reached. When a seed fails, `make simulate` leaves
// out steps and clients until each remaining one is needed, and prints a command such as
// `make replay SEED=7 ONLY=c2,s1,s4`. bin/simulation/7 then contains all events, and a page that plays them in the
// console's Replication view. Print statements do not change a run.
package replay
