package maintenance

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A member starts with too small a quota. Only a new write raises NOSPACE, and not those that it replays from its WAL.
func TestStartAloneRaisesNoAlarm(t *testing.T) {
	ends := map[string]func(*cluster.Member){"stop": (*cluster.Member).Stop, "crash": (*cluster.Member).Kill}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				quota := int64(10 * tightQuota)
				core, logged := observer.New(zap.WarnLevel)
				c := cluster.Start(t, cluster.Members(1), withoutRecovery(), cluster.Configure(func(c *config.Config) {
					c.QuotaBackendBytes, c.BackendBatchInterval = quota, 5*time.Second
				}), cluster.Logger(zap.New(core)))
				m := c.Member(0)
				c.Put("large", strings.Repeat("x", tightQuota))
				end(m)
				quota = tightQuota
				m.Restart()
				time.Sleep(time.Minute)
				if _, found := c.Get("large"); !found || len(c.Alarms()) > 0 {
					t.Fatalf("found the key: %v; alarms: %v", found, c.Alarms())
				}
				if lines := logged.FilterMessageSnippet("exceeds its quota").All(); len(lines) != 1 {
					t.Errorf("want one warning about the quota, from the second start: %v", lines)
				}
				_, err := m.Client().Put(t.Context(), "k", "v")
				if !errors.Is(err, rpctypes.ErrNoSpace) || len(c.Alarms()) != 1 {
					t.Errorf("a put returns %v, and the alarms are %v", err, c.Alarms())
				}
			})
		})
	}
}

func TestStartNamesAStandingAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logged := observer.New(zap.WarnLevel)
		c, full := fullMember(t, cluster.Logger(zap.New(core)))
		full.SetQuota(100 * smallQuota)
		c.Disarm()
		full.Restart()
		lines := logged.FilterMessageSnippet("alarm is still raised").All()
		if len(lines) != 1 || lines[0].ContextMap()["alarm"] != "NOSPACE" {
			t.Errorf("want one warning about NOSPACE, from the start before the disarm: %v", lines)
		}
	})
}
