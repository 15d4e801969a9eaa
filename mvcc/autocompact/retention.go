package autocompact

import (
	"strconv"
	"time"

	"github.com/upkeep-kv/upkeep/internal/printable"
)

// These are the modes of automatic compaction.
const (
	CompactPeriodic = "periodic"
	CompactRevision = "revision"
)

// Retention is the amount of history that automatic compaction keeps: a Period in mode periodic, or a number of
// Revisions in mode revision. If both are zero, automatic compaction is off.
type Retention struct {
	Mode      string
	Period    time.Duration
	Revisions int64
}

// Enabled reports whether automatic compaction is on.
func (r Retention) Enabled() bool { return r.Period > 0 || r.Revisions > 0 }

// String returns the retention as a value for --auto-compaction-retention.
func (r *Retention) String() string {
	if r.Revisions > 0 {
		return strconv.FormatInt(r.Revisions, 10)
	}
	if r.Period > 0 {
		return printable.Duration(r.Period)
	}
	return "0"
}
