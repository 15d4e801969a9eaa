package pace

import "time"

// Do calls chunk.
//
// Deprecated: Call the function directly.
func (j *Job) Do(chunk func() error) error { return chunk() }

// Worked calls the function Worked.
//
// Deprecated: Use that function.
func (j *Job) Worked(chunk func() error) (worked time.Duration, err error) { return Worked(chunk) }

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

// Do calls chunk.
func (l *Lowered) Do(chunk func() error) error { return chunk() }

// DoAwaited calls chunk.
func (l *Lowered) DoAwaited(chunk func() error) error { return chunk() }

// Close does nothing.
func (l *Lowered) Close() {}
