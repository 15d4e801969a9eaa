package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// The timeline learns about maintenance from the members' logs. They are the only source that virtual members and
// processes of Upkeep and of etcd have in common.

// logFields are the fields of a log line.
type logFields map[string]any

// text returns the first of the named fields that exists.
func (f logFields) text(names ...string) string {
	for _, name := range names {
		if value, ok := f[name]; ok {
			return fmt.Sprint(value)
		}
	}
	return ""
}

func (f logFields) size(names ...string) string {
	bytes, _ := humanize.ParseBytes(f.text(names...)) // a missing field counts as 0
	return humanize.IBytes(bytes)
}

const waitingMessage = "postponed maintenance until the cluster is healthy"

// loggedEvents maps the message of a log line to the function that describes it. A function returns "" for a line that
// does not matter.
var loggedEvents = map[string]func(logFields) string{
	"finished scheduled compaction": func(f logFields) string {
		return "compacted the history before revision " + f.text("compact-revision")
	},
	"defragmenting": func(f logFields) string {
		return "starts to defragment " + f.size("current-db-size-bytes")
	},
	"finished defragmenting directory": func(f logFields) string {
		return "defragmented to " + f.size("size-bytes-after", "current-db-size-bytes")
	},
	"alarm raised":   func(f logFields) string { return alarmText(f, "raised") },
	"alarm disarmed": func(f logFields) string { return alarmText(f, "lowered") },
	"restored a snapshot": func(f logFields) string {
		if f["revision"] == nil {
			return ""
		}
		return "restored online; the revision is " + f.text("revision")
	},
	waitingMessage:             func(logFields) string { return "" }, // only for News
	"maintenance task started": func(f logFields) string { return taskText(f, "starts", f.text("reason")) },
	"maintenance task ended": func(f logFields) string {
		if f.text("result") == "DONE" && f["message"] == nil {
			return ""
		}
		return taskText(f, "ends", strings.TrimSuffix(strings.ToLower(f.text("result"))+"; "+f.text("message"), "; "))
	},
}

// replicated are the messages that all members log for the same event. The others get a line for each member, so that
// the timeline shows their order.
var replicated = []string{"finished scheduled compaction", "alarm raised", "alarm disarmed", "restored a snapshot"}

func alarmText(f logFields, how string) string {
	return fmt.Sprintf("alarm %s of %s is %s", f.text("alarm"), cmp.Or(f.text("member-name"), "member "+f.text("member-id", "from")), how)
}

func taskText(f logFields, verb, details string) string {
	if kind := f.text("kind"); kind != "CHECK" { // checks change nothing
		return fmt.Sprintf("%s the task %s: %s", verb, strings.ToLower(kind), details)
	}
	return ""
}

// Logged adds a line from the log of a process to the timeline, if it is about maintenance.
func (t *Timeline) Logged(member, line string) {
	var fields logFields
	decoder := json.NewDecoder(strings.NewReader(line))
	if decoder.UseNumber(); decoder.Decode(&fields) == nil {
		t.logged(member, fields.text("msg"), fields)
	}
}

func (t *Timeline) logged(member, message string, fields logFields) {
	if describe := loggedEvents[message]; describe != nil {
		t.News.logged(member, message, fields)
		switch text := describe(fields); {
		case text == "":
		case slices.Contains(replicated, message):
			t.report(member, text)
		default:
			t.add(&moment{who: member, what: text, routine: true})
		}
	}
}

// Tap returns a logger for a virtual member that also adds the lines about maintenance to the timeline.
func (t *Timeline) Tap(logger *zap.Logger, member string) *zap.Logger {
	return logger.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, timelineCore{t, member})
	}))
}

// timelineCore is a destination of a logger that passes the lines about maintenance to the timeline.
type timelineCore struct {
	to     *Timeline
	member string
}

func (t timelineCore) Enabled(level zapcore.Level) bool  { return level >= zapcore.InfoLevel }
func (t timelineCore) With([]zapcore.Field) zapcore.Core { return t }
func (t timelineCore) Sync() error                       { return nil }

func (t timelineCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if loggedEvents[entry.Message] == nil {
		return checked
	}
	return checked.AddCore(entry, t)
}

func (t timelineCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	encoder := zapcore.NewMapObjectEncoder()
	for _, field := range fields {
		field.AddTo(encoder)
	}
	t.to.logged(t.member, entry.Message, encoder.Fields)
	return nil
}
