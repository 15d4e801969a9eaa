// Package vclock connects a bubble of package testing/synctest to a program that runs in real time:
//
//	b := vclock.Start(0, func() {})             // the clock is frozen
//	b.Run(func() { time.Sleep(2 * time.Hour) }) // returns at once
//	b.Stop()
//
// Time in a bubble advances only while all of its goroutines wait for each other or for a timer. One goroutine, the
// driver, waits for something else: for functions that arrive from outside on a channel. While it waits, time stands
// still. To let time pass, the driver sleeps. It does so
//
//   - to follow the clock, which runs at a multiple of real time,
//   - while a command runs, so that waiting for an election or for two hours takes almost no real time,
//   - while the clock is frozen, if a client's call cannot complete until time has passed.
//
// A [Brake] slows the last two down to real time, for a program outside that needs time to act.
//
// A goroutine outside must not use a channel, a timer or a condition variable of the bubble: Go would end the process.
// Instead, it sends the driver a function to execute, which must not block. In the other direction, goroutines of the
// bubble send on channels that were made outside, and whose buffers always have room.
package vclock
