package maintainer

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/upkeep-kv/upkeep/server/internal/room"
	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// advisedShare is the part of the capacity that the advised retention would use.
const advisedShare = 0.8

func (o outlook) String() string {
	return fmt.Sprintf("at the rate of the last %s, %s is full in %s. %s",
		strings.TrimPrefix(timeText(float64(o.points)), "1 "), o.Member, timeText(o.left), o.advice())
}

// nearlyFull is the warning about a file that does not grow, or only now and then.
func (f fileState) nearlyFull() string {
	used := f.Account.File - f.Account.Free
	if f.Packs {
		used = f.Figures.Packed[room.Defragment]
	}
	return fmt.Sprintf("%s is nearly full: it needs %s of its quota of %s. %s",
		f.Member, maintenance.SizeText(used), maintenance.SizeText(f.Figures.Quota), f.remedy())
}

// percent returns the share of the data or of the history in the sum of both.
func (f fileState) percent(part int64) int64 {
	return 100 * part / max(f.Account.Data+f.Account.History, 1)
}

// remedy names the largest cause, and the step that removes it.
func (f fileState) remedy() string {
	a, packed := f.Account, f.Figures.Packed
	gain := a.File - a.Free - packed[room.Defragment]
	switch {
	case !f.Packs && gain > a.File/5:
		return fmt.Sprintf("%d %% of its file is unused space inside pages: defragment it, which leaves about %s",
			100*a.Unused/a.File, maintenance.SizeText(packed[room.Defragment]))
	case a.History > a.Data:
		return fmt.Sprintf("%s: keep less of it with --auto-compaction-retention, or raise --quota-backend-bytes",
			f.historyText())
	}
	return fmt.Sprintf("%d %% of its content is current data: delete keys and compact, or raise --quota-backend-bytes",
		f.percent(a.Data))
}

func (f fileState) historyText() string {
	text := fmt.Sprintf("%d %% of its content is history", f.percent(f.Account.History))
	if prefix := f.Prefix(); prefix != "" {
		text += fmt.Sprintf(", mostly of %#q", prefix)
	}
	return text
}

// advice names the cause, and a remedy.
func (o outlook) advice() string {
	// fitting is the retention for which the data leaves room.
	fitting := (advisedShare*o.capacity - o.current - o.data*o.left) / o.history
	if o.current+o.kept < o.capacity || !(fitting > 0) || o.history == 0 {
		return o.remedy()
	}
	text := o.historyText()
	fits := retentionText(intervals(min(fitting, 365*day)))
	if math.IsInf(o.kept, 1) {
		return fmt.Sprintf("%s. Nothing compacts it; --auto-compaction-retention=%s would fit", text, fits)
	}
	needs := maintenance.SizeText(int64(o.current + o.kept))
	switch {
	case o.Window > 0:
		return fmt.Sprintf("%s. A retention of %s needs %s; %s would fit", text, retentionText(o.Window), needs, fits)
	case o.Revisions > 0:
		return fmt.Sprintf("%s. A retention of %s needs %s; one of %s would fit",
			text, english.Plural(int(o.Revisions), "revision", ""), needs, fits)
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
