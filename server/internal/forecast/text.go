package forecast

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// advisedShare is the part of the capacity that the advised retention would use.
const advisedShare = 0.8

func (o outlook) String() string {
	return fmt.Sprintf("at the rate of the last %s, %s is full in %s. %s",
		strings.TrimPrefix(timeText(float64(o.points)), "1 "), o.Member, timeText(o.left), o.advice())
}

// advice names the cause, and a remedy.
func (o outlook) advice() string {
	a := o.Account
	percent := func(part int64) int64 { return 100 * part / max(a.File, 1) }
	// fitting is the retention for which the data leaves room.
	fitting := (advisedShare*o.capacity - o.last.Data - o.data*o.left) / o.history
	if o.last.Data+o.kept < o.capacity || !(fitting > 0) || o.history == 0 {
		if a.Unused > a.File/4 {
			return fmt.Sprintf("%d %% of its file is unused space inside pages: defragment it", percent(a.Unused))
		}
		return fmt.Sprintf("%d %% of its file is current data: delete keys and compact, or raise --quota-backend-bytes",
			percent(a.Data))
	}
	text := fmt.Sprintf("%d %% of its file is history", percent(a.History))
	if o.Prefix != "" {
		text += fmt.Sprintf(", mostly of %#q", o.Prefix)
	}
	fits := retentionText(intervals(min(fitting, 365*day)))
	if math.IsInf(o.kept, 1) {
		return fmt.Sprintf("%s. Nothing compacts it; --auto-compaction-retention=%s would fit", text, fits)
	}
	needs := maintenance.SizeText(int64(o.last.Data + o.kept))
	switch {
	case o.Window > 0:
		return fmt.Sprintf("%s. A retention of %s needs %s; %s would fit", text, retentionText(o.Window), needs, fits)
	case o.Revisions > 0:
		return fmt.Sprintf("%s. A retention of %d revisions needs %s; one of %s would fit",
			text, o.Revisions, needs, fits)
	}
	return fmt.Sprintf("%s. With the compactions of its clients, it needs %s; a retention of %s would fit",
		text, needs, fits)
}

func timeText(minutes float64) string {
	switch n := int(math.Round(minutes)); {
	case n <= 1:
		return "a minute"
	case n == 60:
		return "1 hour"
	case n < 120:
		return fmt.Sprintf("%d minutes", n)
	default:
		return fmt.Sprintf("%d hours", (n+30)/60)
	}
}

// retentionText formats a duration as a value of the flag, such as 1h45m.
func retentionText(d time.Duration) string {
	if d >= 10*time.Minute {
		d = d.Truncate(time.Minute)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(max(d.Truncate(time.Second), time.Second).String())
}
