// Package timers increases the timer slack of a server, which saves processor time.
//
// The Go runtime has a thread that monitors the others. Under light load it sleeps for 20 µs at a time, and with
// Linux's default timer slack it wakes at most 50 µs late. In a virtual machine, these wake-ups took a third of the
// processor time for the requests of a single client. With a slack of 1 ms, the thread wakes rarely. No timer in a
// member needs to be accurate to the millisecond: when a request waits, an event wakes its thread, not a timer.
//
// A process can only set the slack of its calling thread, and new threads inherit it. The monitoring thread starts
// before main, so the program has to be executed again to change its slack. The systemd unit sets TimerSlackNSec=, so a
// service is executed only once, like the members of `upkeep local`. Members that are started by hand or in a container
// are executed twice.
package timers
