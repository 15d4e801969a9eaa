package integrity

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// irreparable starts a lone member whose log cannot rebuild its database, and returns it with its snapshot.
func irreparable(t *testing.T) (c *cluster.Cluster, m *cluster.Member, file string) {
	file = filepath.Join(t.TempDir(), "snapshot.db")
	precious(t, cluster.Members(1)).Member(0).Snapshot(file)
	c = cluster.Start(t, cluster.Members(1), cluster.Restored(file), cluster.LongRun())
	return c, c.Member(0), file
}

// A command whose response meets damage must have the same effect as after a crash, when no response is needed.
func TestResponseMeetsDamage(t *testing.T) {
	put, get := clientv3.OpPut("a", ""), clientv3.OpGet("k")
	for name, op := range map[string]clientv3.Op{
		"delete":      clientv3.OpDelete("k", clientv3.WithPrevKV()),
		"transaction": clientv3.OpTxn(nil, []clientv3.Op{put, get, clientv3.OpPut("b", "")}, nil),
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c, m, _ := irreparable(t)
				m.Restart() // writes a checkpoint
				m.DamageValue("precious")
				if _, err := m.Client().Do(t.Context(), op); err == nil {
					t.Fatal("the request has succeeded")
				}
				rev := c.Put("later", "")
				m.Kill()
				m.Restart()
				resp, err := m.Client().Get(t.Context(), "later")
				if err != nil || len(resp.Kvs) != 1 || resp.Kvs[0].ModRevision != rev {
					t.Errorf("the put was acknowledged at revision %d, but a read returns %v, %v", rev, resp, err)
				}
			})
		})
	}
}

// An operator who was told to restore a backup would lose writes that the member can recover by itself.
func TestLoneMemberAnnouncesItsRepair(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.ErrorLevel)
		c := precious(t, cluster.Members(1), cluster.Logger(zap.New(core)))
		m := c.Member(0)
		m.DamageValue("precious")
		_ = read(t, m, "k")
		time.Sleep(time.Minute) // until it has started again
		awaitHealed(t, c, m)
		lines := logs.FilterMessageSnippet("found damage in the database").All()
		if len(lines) != 1 {
			t.Fatalf("the log reports the damage %d times, want once", len(lines))
		}
		if text, _ := lines[0].ContextMap()["damage"].(string); !strings.HasSuffix(text, "the database from its log") {
			t.Errorf("the log says %q, want it to announce the repair", text)
		}
	})
}
