package forecast

import (
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/quota/room"
)

func (o outlook) String() string {
	o.MoreData, o.MoreHistory = int64(o.data*o.left), int64(min(o.history*o.left, o.kept))
	why := o.contentText()
	if o.MoreHistory > o.MoreData {
		why = o.historyText() + ". " + o.retentionText()
	}
	return fmt.Sprintf("at the rate of the last %s, %s is full in %s. %s. %s",
		strings.TrimPrefix(timeText(float64(o.points)), "1 "), o.Name, timeText(o.left), why, o.Warning())
}

// retentionText says why the history does not level off in time.
func (o outlook) retentionText() string {
	if math.IsInf(o.kept, 1) {
		return "Nothing compacts it"
	}
	needs := bytesize.Text(int64(o.current + o.kept))
	switch revisions := int(o.Retention.Revisions); {
	case o.current+o.kept < o.capacity && o.expiresTooLate():
		return "The retention compacts it only in " + timeText(inIntervals(o.FirstExpiry))
	case o.Window > 0:
		return fmt.Sprintf("A retention of %s needs %s", room.TimeText(o.Window), needs)
	case revisions > 0:
		return fmt.Sprintf("A retention of %s needs %s", english.Plural(revisions, "revision", ""), needs)
	}
	return "With the compactions of its clients, it needs " + needs
}

// nearlyFull is the warning about a file that does not grow, or only now and then.
func (f File) nearlyFull() string {
	used := f.Account.Data + f.Account.History + f.Account.Unused
	if f.Packs {
		used = f.Packed[room.Defragment]
	}
	return fmt.Sprintf("%s is nearly full: it needs %s of %s. %s. %s",
		f.Name, bytesize.Text(used), f.LimitText(), f.contentText(), f.Warning())
}

// contentText names the largest part of the content.
func (f File) contentText() string {
	if name, bytes := f.LargestData(); name != "" {
		return f.shareText(bytes, name)
	}
	return f.historyText()
}

func (f File) shareText(bytes int64, name string) string {
	return fmt.Sprintf("%d %% of its content is %s", 100*bytes/max(f.Account.Data+f.Account.History, 1), name)
}

func (f File) historyText() string {
	text := f.shareText(f.Account.History, "history")
	if prefix := f.Prefix(); prefix != "" {
		text += ", mostly of " + cmdline.Quote(prefix)
	}
	return text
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
