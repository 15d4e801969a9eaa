package identity

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// TestLostWriteIsNoticed shows the limit of the protection against lost logs. Members regularly publish how far their logs reach, so that
// others notice a lost entry. This does not protect entries that were written after the last publication.
//
// Two members acknowledge such a write while the third is down. The directory of one of the two is then replaced with an old copy, so that
// this member loses the write. Together with the third member, which also lacks the write, it elects a leader. The member that still has
// the write must notice the difference, stop, and state the reason.
func TestLostWriteIsNoticed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Heartbeat(5*time.Second))
		away := c.Leader()
		time.Sleep(2 * time.Minute) // until all members have published how far their logs reach, and are idle
		images := map[*cluster.Member]string{}
		for _, m := range c.Members() {
			images[m] = filepath.Join(t.TempDir(), m.Name)
			copyDir(t, m.DataDir(), images[m])
		}
		away.Stop()
		holder := c.NewLeader(away)
		c.Put("acknowledged", "1")
		var lost *cluster.Member
		for _, m := range c.Members() {
			if m != away && m != holder {
				lost = m
			}
		}
		lost.Stop()
		holder.Stop()

		if err := os.RemoveAll(lost.DataDir()); err != nil {
			t.Fatal(err)
		}
		copyDir(t, images[lost], lost.DataDir())
		lost.Launch()
		away.Launch()
		away.WaitReady()
		lost.WaitReady()
		c.Put("other", "1")
		holder.Launch()
		select {
		case <-holder.Server().Done():
		case <-time.After(10 * time.Minute):
			t.Fatal("the member with the lost write keeps running")
		}
		if err := holder.Server().Err(); !errors.As(err, new(*raftnode.DivergedError)) {
			t.Fatal(err)
		}
		holder.Stop()

		// The error message says to delete the directory, and to start with --rebuild-from-peers.
		if err := os.RemoveAll(holder.DataDir()); err != nil {
			t.Fatal(err)
		}
		holder.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
		holder.Launch()
		// To be readmitted, the server must stop and start again. The real program does this by itself.
		<-holder.Server().Done()
		holder.Restart()
		time.Sleep(time.Minute) // until it is a voter again
		if r, err := holder.Client().Get(t.Context(), "other"); err != nil || len(r.Kvs) != 1 {
			t.Fatal(r, err)
		}
	})
}
