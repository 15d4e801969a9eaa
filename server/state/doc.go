// Package state has no code.
//
// The packages below it hold what the Raft log changes. A command leaves through proposal, and returns in apply.
package state
