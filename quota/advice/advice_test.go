package advice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// TestTexts prints the advice for an `alarm` or a `warning` of a member with a quota of 100 MiB. Sizes are in MiB, and
// the rate is in KiB/s. TestAnyFullDatabase in cmd/upkeepctl/command follows such advice in a cluster.
func TestTexts(t *testing.T) {
	run := func(t *testing.T, d *datadriven.TestData) string {
		number := func(name string, n int64) int64 {
			d.MaybeScanArgs(t, name, &n)
			return n
		}
		size := func(name string, mib int64) int64 { return number(name, mib) << 20 }
		data, retained, expired := size("data", 10), size("retained", 0), size("expired", 0)
		a := Alarm{MemberDown: d.HasArg("down"), Paused: d.HasArg("paused"), PlainLog: d.HasArg("plain")}
		a.Name, a.Revision, a.Rate = "m1", 5000, float64(number("rate", 0)<<10)
		a.Member = room.Member{
			Quota: 100 << 20, File: size("file", 100), DiskFree: reserve.Measured(size("disk", -1), nil),
			Packed: room.Sizes{data + retained + expired, data + retained, data + retained, data, data},
		}
		if d.HasArg("full-disk") {
			a.Quota = 2 << 30
			a.Needs.Rewritten = size("rewritten", 0)
			a.SetDisk(a.DiskFree, &schedulepb.FullDisk{Needed: size("needed", 20)})
		}
		a.Account = &schedulepb.Account{Data: data, History: retained + expired, Leases: size("leases", 0)}
		a.Limits = LimitsOf(a.PlainLog, &schedulepb.Figures{
			File: a.File, DiskFree: a.DiskFree, Settings: &schedulepb.SpaceSettings{MostQuota: 64 << 30},
		})
		a.Policy = &schedulepb.Policy{
			Recover: &schedulepb.RecoverPolicy{AutoRecoverNospace: d.HasArg("recovers")},
			Backup: &schedulepb.BackupPolicy{
				Enabled: d.HasArg("backups"), Destination: "/backups", IncrementalInterval: int64(time.Hour),
			},
		}
		a.Retention.Period = time.Duration(number("minutes", 0)) * time.Minute
		a.Retention.Revisions = number("revisions", 0)
		a.EnoughRetentions = []time.Duration{time.Duration(number("enough-minutes", 1)) * time.Minute}
		a.Compacted = number("compacted", 0)
		if expired > 0 && a.Compacted < 4900 {
			a.Expired = 4900
		}
		advice := a.Advise()
		checkRemedy(t, advice)
		text := advice.Text
		if d.Cmd == "warning" {
			text = a.Warning()
		}
		return strings.NewReplacer(". ", ".\n  ", ", then ", ", then\n  ").Replace(cmdline.Plain(text))
	}
	datadriven.RunTest(t, "testdata/texts", run)
	datadriven.RunTest(t, "testdata/disks", run)
}

// checkRemedy checks that the text has the steps of the remedy, and that the arguments of each are those in its words.
func checkRemedy(t *testing.T, advice Advice) {
	t.Helper()
	var texts []string
	for _, step := range advice.Remedy {
		texts = append(texts, step.Text)
		want := ""
		switch p := step.Policy; step.Action {
		case upkeeppb.RemedyStep_COMPACT:
			want = fmt.Sprint("compaction ", step.Revision)
		case upkeeppb.RemedyStep_SET_POLICY:
			retention, recovers := time.Duration(p.GetRetention()), p.GetRecover().GetAutoRecoverNospace()
			want = room.Change{Quota: p.GetQuota(), Retention: retention, Recover: recovers}.Command()
		}
		if !strings.Contains(step.Text, want) {
			t.Errorf("the step %v does something else than its words say", step)
		}
	}
	if len(texts) > 0 && !strings.Contains(advice.Text, stepsText(texts)+". This gives up") {
		t.Errorf("the remedy has the steps %q, but the text is %q", texts, advice.Text)
	}
}

func TestFreeDiskSpaceCountsOnlyIfShort(t *testing.T) {
	const size = 100 << 20
	member := func(diskFree int64) room.Member {
		m := room.Member{Quota: size, File: size, DiskFree: reserve.Measured(diskFree, nil)}
		for step := range m.Packed {
			m.Packed[step] = size
		}
		return m
	}
	for second, want := range map[int64]int{-1: 0, 1<<40 - 4096: 0, size / 2: 1} {
		c := room.Cluster{Members: []room.Member{member(1 << 40), member(second)}, Recovering: true}
		if got := Worst(c); got != want {
			t.Errorf("with %d bytes on the second disk, the advice names member %d, want %d", second, got, want)
		}
	}
}
