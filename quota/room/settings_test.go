package room

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestQuotaUnderAPolicy(t *testing.T) {
	for _, c := range []struct{ flag, policy, want int64 }{
		{10, 0, 10}, {10, 5, 10}, {10, 20, 20}, {-1, 20, -1}, {10, 500, 80}, {200, 500, 200},
	} {
		f := &schedulepb.Figures{Settings: &schedulepb.SpaceSettings{FlagQuota: c.flag, MostQuota: 80}}
		if got := QuotaUnder(&schedulepb.Policy{Quota: c.policy}, f); got != c.want {
			t.Errorf("%+v: the quota is %d", c, got)
		}
	}
}

func TestWriteRateIgnoresAnOutage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var r WriteRate
		for second := range int64(300) {
			r.Note(1000*second, 100_000)
			if got := r.PerSecond(); second > 10 && got != 1000 {
				t.Fatalf("after %d seconds of writes, the rate is %v", second, got)
			}
			if time.Sleep(time.Second); second == 150 {
				time.Sleep(time.Hour)
			}
		}
	})
}

func TestWriteRateLeavesOutSkippedWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var r WriteRate
		var written int64
		for second := range 200 {
			if written += 1000; second == 100 {
				written += 30_000
				r.Skip(written)
			} else {
				r.Note(written, 100_000)
			}
			if got := r.PerSecond(); second > 10 && got != 1000 {
				t.Fatalf("after %d seconds, the rate is %v", second, got)
			}
			time.Sleep(time.Second)
		}
	})
}

// A burst fits into one commit. The few writes after it must not pass for the rate that has filled the file.
func TestWriteRateAfterABurst(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var r WriteRate
		for second := range int64(100) {
			r.Note(50_000+1000*second, 100_000)
			if got := r.PerSecond(); second < 40 && got != 0 || second > 60 && got != 1000 {
				t.Fatalf("%d seconds after the burst, the rate is %v", second, got)
			}
			time.Sleep(time.Second)
		}
	})
}
