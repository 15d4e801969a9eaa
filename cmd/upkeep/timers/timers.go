// Package timers increases the timer slack of a server.
//
// It exports the released names of package internal/timers, which documents them.
package timers

import "github.com/upkeep-kv/upkeep/internal/timers"

func PassOn(start func() error) error { return timers.PassOn(start) }

func Relax() { timers.Relax() }
