// The commands of these tests are refused on purpose.
package subtests

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/packaging/testing/go/upkeeptest"
)

func TestShared(t *testing.T) {
	etcd := upkeeptest.Start(t, "--members=1")
	t.Run("skips", func(t *testing.T) {
		t.Parallel()
		etcd.For(t).Defrag(upkeeptest.By(time.Second)) // needs LikeEtcd
	})
	t.Run("passes", func(t *testing.T) {
		t.Parallel()
		etcd.For(t).Advance(time.Second)
	})
}

func TestRefused(t *testing.T) {
	etcd := upkeeptest.Start(t, "--members=1")
	t.Run("fails", func(t *testing.T) {
		t.Parallel()
		etcd.For(t).Kill("7")
	})
}

func TestForgotten(t *testing.T) {
	etcd := upkeeptest.Start(t, "--members=1")
	t.Run("continues", func(t *testing.T) {
		t.Parallel()
		etcd.Kill("7")
	})
}

func TestUnrelated(*testing.T) {}
