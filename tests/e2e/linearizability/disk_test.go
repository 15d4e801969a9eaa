//go:build linux

package linearizability

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// diskBytes is enough for a database, the two preallocated segments of the log, and a small reserve.
const diskBytes = 400 << 20

// smallDisk is a file system for the data of one member, so that it can be full while the disks of the others are not.
type smallDisk struct {
	dir string
	err error // the reason why it could not be mounted
}

func newSmallDisk(t *testing.T) *smallDisk {
	t.Helper()
	d := &smallDisk{dir: t.TempDir()}
	d.err = syscall.Mount("tmpfs", d.dir, "tmpfs", 0, fmt.Sprintf("size=%d", diskBytes))
	if d.err == nil {
		t.Cleanup(func() { _ = syscall.Unmount(d.dir, syscall.MNT_DETACH) })
	}
	return d
}

// fill occupies all free space, and space that is freed later, until the returned function is called.
func (d *smallDisk) fill() (empty func(), err error) {
	path := filepath.Join(d.dir, "filler")
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	var size int64
	for step := int64(64 << 20); step >= 4096; step /= 2 {
		for syscall.Fallocate(int(f.Fd()), 0, size, step) == nil {
			size += step
		}
	}
	return func() { _ = f.Close(); _ = os.Remove(path) }, nil
}

// diskFull fills the disk of the first member. Its database can then no longer grow, so the member raises the alarm
// NOSPACE. Sometimes diskFull also makes the log grow until the member has to wait for space, or kills the member and
// starts it again on the full disk.
func (n *processes) diskFull() (heal func()) {
	m := n.members[0]
	empty, err := n.disk.fill()
	if err != nil {
		n.rec.Fault("the disk of %s cannot be filled: %v", m.Name, err)
		return func() {}
	}
	n.rec.Fault("the disk of %s is full", m.Name)
	n.wasFull = true
	switch n.random.IntN(3) {
	case 0:
		n.rec.Fault("%s is killed and started on the full disk", m.Name)
		n.kill(0)
		n.launch(0)
	case 1:
		n.rec.Fault("the log grows by %d MiB", n.floodLog())
	}
	return func() {
		empty()
		if err := n.disarm(); err != nil {
			n.rec.Fault("the alarms are not lowered: %v", err)
		}
		select {
		case <-m.Exited():
			n.rec.Fault("%s had stopped on its own", m.Name)
			n.kill(0)
			n.launch(0)
		default:
		}
	}
}

// disarm disarms the alarms that the full disk has caused. A cluster with members of etcd may not do this
// automatically.
func (n *processes) disarm() error {
	client := n.members[1].Client()
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	list, err := client.AlarmList(ctx)
	if err != nil {
		return err
	}
	for _, alarm := range list.Alarms {
		if alarm.Alarm == etcdserverpb.AlarmType_NOSPACE {
			if _, err := client.AlarmDisarm(ctx, (*clientv3.AlarmMember)(alarm)); err != nil {
				return err
			}
		}
	}
	return nil
}

// keepDisarming calls disarm once per second, until stop is called. The call at the end of a step may have timed out, or may have come
// before the alarm.
func (n *processes) keepDisarming() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var disarming sync.WaitGroup
	disarming.Go(func() {
		for routine.Sleep(ctx, time.Second) == nil {
			_ = n.disarm() // the next call may succeed
		}
	})
	return func() { cancel(); disarming.Wait() }
}

// floodLog makes the cluster write more than one segment of the log without changing any key. The requests are
// transactions whose branch with the large value is never executed.
func (n *processes) floodLog() (mebibytes int) {
	client := n.members[1].Client()
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	always := clientv3.Compare(clientv3.CreateRevision("flood"), "=", 0)
	large := clientv3.OpPut("flood", strings.Repeat("x", 1<<20))
	for range 80 {
		if _, err := client.Txn(ctx).If(always).Else(large).Commit(); err == nil {
			mebibytes++
		}
	}
	return mebibytes
}

// slowDisk delays each sync of one member, both of its log and of its database.
func (n *processes) slowDisk(i int) (heal func()) {
	m, gate := n.members[i], n.gates[i]
	if err := gate.Err(); err != nil {
		n.rec.Fault("%s stutters, because its disk cannot be slowed down: %v", m.Name, err)
		return n.slowDown(m.Pid())
	}
	delay := time.Duration(10+n.random.Int64N(500)) * time.Millisecond
	n.rec.Fault("each sync of %s takes %v", m.Name, delay)
	gate.SetDelay(delay)
	return func() { gate.SetDelay(0) }
}
