package maintainer

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/inspect"
	"github.com/upkeep-kv/upkeep/server/internal/forecast"
)

const (
	// accountPatience is the time for which figures wait for a new sample of the file.
	accountPatience = 500 * time.Millisecond
	// A forecast begins when the file has a twentieth of the quota.
	forecastPart = 20
)

// Account returns the parts of this member's file, and its size after maintenance.
func (m *Maintainer) Account() *schedulepb.Account {
	ctx, cancel := context.WithTimeout(context.Background(), accountPatience)
	defer cancel()
	a := m.member.State.Store.Account(ctx)
	return &schedulepb.Account{
		Data: a.Data, History: a.History, Unused: a.Unused, Free: a.Free,
		Packed: a.Packed(0), PackedRetained: a.Packed(m.view.compactable()), PackedData: a.Packed(math.MaxInt64),
	}
}

// SecondsUntilFull returns the forecast for this member. It is infinite if the file is not expected to reach its quota.
func (m *Maintainer) SecondsUntilFull() float64 {
	if warning := m.figures.forecast.Load(); warning != nil {
		return warning.Left.Seconds()
	}
	return math.Inf(1)
}

// forecast watches the growth of the file until ctx ends.
func (m *Maintainer) forecast(ctx context.Context) {
	var series forecast.Series
	var packs bool // whether the series has the sizes after a defragmentation
	of, store := m.member, m.member.State.Store
	for quota := of.Limit.Bytes(); quota > 0 && routine.Sleep(ctx, forecast.Interval) == nil; {
		if now := m.room.enabled(); now != packs || of.Limit.Size() < quota/forecastPart {
			series, packs = nil, now
			m.figures.forecast.Store(nil)
			continue
		}
		a := store.Account(ctx)
		used, file := a.File-a.Free, forecast.File{
			Member: of.Config.Name, Account: a, Prefix: a.MostHistory(inspect.FirstPart),
			Room:   quota - a.File + of.State.Backend.ReusableBytes(),
			Window: of.Config.AutoCompaction.Period, Revisions: of.Config.AutoCompaction.Revisions,
		}
		if packs {
			used = a.Packed(0)
			file.Room, file.Window = quota-m.room.margin()-used, cmp.Or(of.Config.Upkeep.MinRetention, file.Window)
		}
		series = series.Add(forecast.Point{
			Used: float64(used), Data: float64(used) * float64(a.Data) / float64(max(a.Data+a.History, 1)),
			Written: float64(of.Pace.Written()), Revision: float64(store.Revision()), Compacted: store.CompactRevision(),
		})
		m.figures.forecast.Store(series.Warn(file))
	}
}
