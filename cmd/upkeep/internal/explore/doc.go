// Package explore searches for faults under which a test command fails, for `upkeep local --explore`:
//
//	no faults, twice         passes; the traffic shows where each fault can do harm (moments.go)
//	delete:svc/1:gap         fails, and the traffic shows a watcher that was not started again
//	delete:svc/1:gap         fails again, while runs without faults pass: a finding
//	put:svc/2:lost-leader    passes
//	put:svc/2:unavailable    fails with the error of this fault: only a note (judge.go)
//
// If single faults break nothing, the remaining runs combine them at random.
package explore
