package status

import (
	"testing"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func TestStatus(t *testing.T) {
	etcd := upkeeptest.Start(t)
	etcd.Alarm("nospace")
	etcd.Cut("follower")
	etcd.Clock(2)
	etcd.Hold()
	t.Logf("%+v", etcd.Status())
}
