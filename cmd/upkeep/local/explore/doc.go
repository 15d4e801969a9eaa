// Package explore searches for faults under which a test command fails, for `upkeep local --explore`:
//
//	all tests, no faults     the runner says when each test has run, and so which requests are its own (suite.go)
//	one test, no faults      passes; the traffic shows where each fault can do harm (moments.go)
//	delete:svc/1:gap         fails, and the traffic shows a watcher that was not started again
//	delete:svc/1:gap         fails again, while runs without faults pass: a finding
//	put:svc/2:lost-leader    passes, and the watcher is back: survived (judge.go)
//	put:svc/2:compacted      passes, but the watcher is gone: not checked
//	put:svc/2:unavailable    fails with the error of this fault: only a note
//
// The search first tries what is new, in the shortest test that has it (order.go). If single faults break nothing, the
// remaining runs combine them at random.
package explore
