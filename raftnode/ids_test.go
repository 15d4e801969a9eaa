package raftnode

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/tests/support/testfs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestIDs(t *testing.T) {
	g := NewIDs(0xfedcba9876543210)
	last := uint64(0)
	for range 100000 {
		id := g.Next()
		if id <= last || id>>48 != 0x3210 {
			t.Fatalf("ID %x after %x", id, last)
		}
		last = id
	}
}

// TestClockSetBack: a member restarts at exactly the time of its first start, as on a machine without a battery-backed clock. (In every
// call of virtual.Test, time starts at the same instant.) Replayed entries must not be taken for the results of new requests.
func TestClockSetBack(t *testing.T) {
	var disk *testfs.Mem
	virtual.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.members[1].mustPut("old")
		disk = c.members[1].disk
	})
	virtual.Test(t, func(t *testing.T) {
		c := &cluster{t: t, members: map[uint64]*member{}, sent: map[raftpb.MessageType]int{}}
		m := newMember(c, 1, disk)
		c.members[1] = m
		var release func()
		c.change = func(cfg *Config) { release = cfg.StateMachine.(*machine).setHold() }
		c.start(1)
		defer c.halt(1)
		go func() {
			time.Sleep(time.Second)
			release()
		}()
		m.mustPut("new") // fails if it gets the result of another command
	})
}
