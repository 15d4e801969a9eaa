package config

import (
	"fmt"
	"strconv"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
)

// ParseRetention parses --auto-compaction-mode and --auto-compaction-retention. A number without a unit means hours in mode periodic, and
// revisions in mode revision. Mode periodic also accepts a duration such as 30m.
func ParseRetention(mode, retention string) (autocompact.Retention, error) {
	r := autocompact.Retention{Mode: mode}
	number, numberErr := strconv.ParseInt(decimal(retention), 10, 64)
	if retention == "" {
		number, numberErr = 0, nil
	}
	switch mode {
	case autocompact.CompactRevision:
		if numberErr != nil || number < 0 {
			return r, fmt.Errorf("--auto-compaction-retention %q must be a number of revisions with --auto-compaction-mode=revision", retention)
		}
		r.Revisions = number
	case autocompact.CompactPeriodic:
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
