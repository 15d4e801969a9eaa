package pace

import "time"

// Do calls piece.
//
// Deprecated: Call the function directly.
func (j *Job) Do(piece func() error) error { return piece() }

// Worked calls the function Worked.
//
// Deprecated: Use that function.
func (j *Job) Worked(piece func() error) (worked time.Duration, err error) { return Worked(piece) }

// MayWait calls part.
//
// Deprecated: Call the function directly. A job that waits takes no time from others.
func (j *Job) MayWait(part func() error) error { return part() }

// Lowered calls functions.
//
// Deprecated: Background work runs at normal priority, because Go's runtime would wait for a thread that starves.
type Lowered struct{}

// Lowered returns a Lowered.
//
// Deprecated: See the type.
func (g *Governor) Lowered() *Lowered { return &Lowered{} }

// Do calls piece.
func (l *Lowered) Do(piece func() error) error { return piece() }

// DoAwaited calls piece.
func (l *Lowered) DoAwaited(piece func() error) error { return piece() }

// Close does nothing.
func (l *Lowered) Close() {}
