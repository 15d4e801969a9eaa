package config

import (
	"fmt"
	"strconv"
	"time"
)

// These are the modes of automatic compaction.
const (
	CompactPeriodic = "periodic"
	CompactRevision = "revision"
)

// Retention is the amount of history that automatic compaction keeps: a Period in mode periodic, or a number of Revisions in mode revision.
// If both are zero, automatic compaction is off.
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
		return shortDuration(r.Period)
	}
	return "0"
}

// ParseRetention parses --auto-compaction-mode and --auto-compaction-retention. A number without a unit means hours in mode periodic, and
// revisions in mode revision. Mode periodic also accepts a duration such as 30m.
func ParseRetention(mode, retention string) (Retention, error) {
	r := Retention{Mode: mode}
	number, numberErr := strconv.ParseInt(decimal(retention), 10, 64)
	if retention == "" {
		number, numberErr = 0, nil
	}
	switch mode {
	case CompactRevision:
		if numberErr != nil || number < 0 {
			return r, fmt.Errorf("--auto-compaction-retention %q must be a number of revisions with --auto-compaction-mode=revision", retention)
		}
		r.Revisions = number
	case CompactPeriodic:
		if numberErr == nil {
			r.Period = time.Duration(number) * time.Hour
			if r.Period/time.Hour != time.Duration(number) {
				return r, fmt.Errorf("--auto-compaction-retention %q is out of range", retention)
			}
		} else {
			period, err := ParseSpan(retention)
			if err != nil {
				return r, fmt.Errorf("--auto-compaction-retention %q must be hours or a duration like 30m: %w", retention, err)
			}
			r.Period = period
		}
		if r.Period < 0 {
			return r, fmt.Errorf("--auto-compaction-retention %q must not be negative", retention)
		}
	default:
		return r, fmt.Errorf("unknown --auto-compaction-mode %q, supported values periodic, revision", mode)
	}
	return r, nil
}
