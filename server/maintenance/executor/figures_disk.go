package executor

import (
	"math"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/maintenance/nospace"
)

// dataDisk is the disk with the database.
type dataDisk struct {
	disk boot.Disk
	dir  string
}

// freeBytes returns the free space, or -1 if it is unknown. A file system without figures reports an amount that no
// disk has.
func (d dataDisk) freeBytes() (int64, error) {
	free, err := d.disk.Free(d.dir)
	if err != nil || free >= math.MaxInt64/2 {
		return -1, err
	}
	return free, err
}

// fullDisk returns the disk that keeps this member from storing writes, or nil. A member that has no room for the state
// of the leader cannot catch up, so it counts as full, and the others continue without it.
func (m *memberFigures) fullDisk(applied uint64, free int64) *schedulepb.FullDisk {
	if needed := m.peers.RoomForState(applied); free >= 0 && free < needed {
		return &schedulepb.FullDisk{Path: m.disk.dir, Free: free, Needed: needed, ForState: true}
	}
	return nospace.FullDisk(m.space)
}

// DiskFull reports whether a disk keeps this member from storing writes. It uses the last measurement, so that it also
// answers while a disk hangs.
func (m *Executor) DiskFull() bool {
	of := m.member
	return of.Space.Full() != nil || of.Space.LeastFreeBytes() < of.Transport.RoomForState(of.Node.AppliedIndex())
}
