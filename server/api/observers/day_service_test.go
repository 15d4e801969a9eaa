package observers_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const period = 5 * time.Minute

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// daysOf asks one member for the records of all, and returns them by name.
func daysOf(t *testing.T, m *cluster.Member, known ...*inspectpb.DayKnown) map[string]*inspectpb.DayRecord {
	client := inspectpb.NewInspectClient(m.Client().ActiveConnection())
	request := &inspectpb.FileRequest{Days: &inspectpb.DayRequest{Known: known}}
	days := map[string]*inspectpb.DayRecord{}
	for _, day := range must(client.File(t.Context(), request)).Days {
		days[day.Name] = day
	}
	return days
}

// marksOf lists the kinds of marks, each with its period.
func marksOf(day *inspectpb.DayRecord) (text string) {
	for _, m := range day.Marks {
		text += fmt.Sprintf("%d:%s ", m.At/period.Milliseconds(), m.Kind)
	}
	return strings.TrimSpace(text)
}

// TestDay causes one event in each period. Another member must report it, and the states of the file in between.
func TestDay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const valueBytes, values = 200_000, 10
		c := cluster.Start(t, cluster.Members(3), cluster.LongRun())
		m, other, ctx := c.Member(0), c.Member(1), t.Context()
		var revision int64
		for _, event := range []func(){
			func() {
				for range values {
					revision = c.Put("k", strings.Repeat("v", valueBytes))
				}
			},
			func() { must(m.Client().Compact(ctx, revision, clientv3.WithCompactPhysical())) },
			func() { must(m.Client().Defragment(ctx, m.Client().Endpoints()[0])) },
			func() { must(io.Copy(io.Discard, must(m.Client().SnapshotWithVersion(ctx)).Snapshot)) },
			func() { m.RaiseAlarm(pb.AlarmType_NOSPACE) },
			func() { must(m.Client().AlarmDisarm(ctx, &clientv3.AlarmMember{})) },
		} {
			event()
			time.Sleep(period)
		}

		days := daysOf(t, other)
		day := days[m.Name]
		if got := marksOf(day); got != "1:COMPACTION 2:DEFRAGMENTATION 3:SNAPSHOT 4:ALARM 5:DISARM" {
			t.Errorf("the marks are %s", got)
		}
		if got := marksOf(days[other.Name]); got != "1:COMPACTION" {
			t.Errorf("the marks of another member are %s", got)
		}
		var periods [6]*inspectpb.DayPoint // the last state in each of them
		for _, p := range day.Points {
			for n := p.At / period.Milliseconds(); n < int64(len(periods)); n++ {
				periods[n] = p
			}
		}
		const old = (values - 2) * valueBytes
		if periods[0].History < old || periods[1].Free < old || periods[2].Free > valueBytes ||
			periods[2].Data < valueBytes ||
			periods[3].Alarmed || !periods[4].Alarmed || periods[5].Alarmed || len(day.Points) > 30 {
			t.Errorf("of %d points, the periods end with %v", len(day.Points), periods)
		}

		known := &inspectpb.DayKnown{Member: day.Member, Started: day.Started, Before: 5 * period.Milliseconds()}
		if got := marksOf(daysOf(t, other, known)[m.Name]); got != "5:DISARM" {
			t.Errorf("the new marks are %s", got)
		}
		m.Stop()
		if day = daysOf(t, other)[m.Name]; day.Missing == "" || day.Now != nil {
			t.Errorf("a stopped member has the record %v", day)
		}
		m.Restart()
		c.Put("k", "again")
		time.Sleep(time.Minute)
		day = daysOf(t, other, known)[m.Name]
		if !day.Restarted || day.Started == known.Started || len(day.Points) == 0 {
			t.Errorf("after a restart, the record is %v", day)
		}
	})
}

// A small change gets its point only after a rest. The point must still have the time of the change, before and after.
func TestSmallChangeKeepsItsTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.LongRun())
		m := c.Member(0)
		time.Sleep(10 * time.Second)
		put := daysOf(t, m)[m.Name].Now.At
		revision := c.Put("greeting", "hello")
		for _, later := range []time.Duration{20 * time.Second, 2 * time.Minute} {
			time.Sleep(later)
			points := daysOf(t, m)[m.Name].Points
			if last := points[len(points)-1]; last.Revision != revision || last.At < put || last.At > put+1000 {
				t.Errorf("%v after a put at %d, the points are %v", later, put, points)
			}
		}
	})
}

// A tiny file grows by a few pages. The next defragmentation must not seem to be the cause.
func TestGrowthOfTinyFileHasItsOwnPoint(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.LongRun())
		m := c.Member(0)
		time.Sleep(5 * time.Second)
		c.Put("greeting", strings.Repeat("v", 4000))
		time.Sleep(5 * time.Second)
		must(m.Client().Defragment(t.Context(), m.Client().Endpoints()[0]))
		time.Sleep(time.Second)
		day := daysOf(t, m)[m.Name]
		var drawn int64
		for _, p := range day.Points {
			if p.At < day.Marks[0].At-1000 {
				drawn = p.Data + p.History + p.Unused + p.Free
			}
		}
		if drawn != day.Marks[0].Before {
			t.Errorf("before %v, the points are %v", day.Marks[0], day.Points)
		}
	})
}
