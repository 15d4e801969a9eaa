// Package janitor is an example of a tool that maintains a cluster of etcd 3.6 or later.
//
// The tool is correct, but the environment variable BUG switches on one of five usual bugs. Each fails a recipe in
// recipes_test.go.
package janitor

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func bug(name string) bool { return os.Getenv("BUG") == name }

// A member is defragmented if leastFree of its file is free. It is full if the file takes mostUsed of its quota.
const leastFree, mostUsed = 0.45, 0.7

// ErrFull means that a member needs a larger quota.
var ErrFull = errors.New("a member is still full")

// Janitor maintains one cluster.
type Janitor struct {
	// Timeout limits the wait for one defragmentation.
	Timeout time.Duration
	members []*clientv3.Client // each has one endpoint
}

// Open connects to each member.
func Open(endpoints []string) (*Janitor, error) {
	j := &Janitor{Timeout: time.Minute}
	for _, endpoint := range endpoints {
		m, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
		if err != nil {
			j.Close()
			return nil, err
		}
		j.members = append(j.members, m)
	}
	return j, nil
}

// Close ends the connections.
func (j *Janitor) Close() {
	for _, m := range j.members {
		m.Close()
	}
}

// Clean compacts the history, and defragments the members that have enough free space.
func (j *Janitor) Clean(ctx context.Context) error {
	due, err := j.compact(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(due))
	var running sync.WaitGroup
	for i, m := range due {
		if bug("all-at-once") {
			running.Go(func() { errs[i] = j.defragment(ctx, m) })
		} else if errs[i] = j.defragment(ctx, m); errs[i] != nil && !bug("moves-on") {
			break // the member may still be blocked
		}
	}
	running.Wait()
	return errors.Join(errs...)
}

// compact compacts the history, and returns the members that are worth a defragmentation.
func (j *Janitor) compact(ctx context.Context) (due []*clientv3.Client, err error) {
	now, err := j.members[0].Get(ctx, "any")
	if err != nil {
		return nil, err
	}
	for i, m := range j.members {
		// Only a member that is asked shows its free space, and a busy one may need a further commit for that.
		for range 3 {
			if i > 0 && bug("asks-one") {
				break
			}
			_, err := m.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
			if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
				return nil, err
			}
		}
		s, err := m.Status(ctx, m.Endpoints()[0])
		if err != nil {
			return nil, err
		}
		if float64(s.DbSize-s.DbSizeInUse) >= leastFree*float64(s.DbSize) {
			due = append(due, m)
		}
	}
	return due, nil
}

func (j *Janitor) defragment(ctx context.Context, m *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	_, err := m.Defragment(ctx, m.Endpoints()[0])
	return err
}

// Disarm disarms the alarms, unless a member is still full.
func (j *Janitor) Disarm(ctx context.Context) error {
	for _, m := range j.members {
		s, err := m.Status(ctx, m.Endpoints()[0])
		if err != nil {
			return err
		}
		if float64(s.DbSize) >= mostUsed*float64(s.DbSizeQuota) {
			return ErrFull
		}
		if bug("one-quota") {
			break // all members have the same flags
		}
	}
	_, err := j.members[0].AlarmDisarm(ctx, &clientv3.AlarmMember{})
	return err
}

// Backup saves the snapshot of the first member that delivers one.
func (j *Janitor) Backup(ctx context.Context, path string) (err error) {
	for _, m := range j.members {
		if err = download(ctx, m, path); err == nil {
			break
		}
	}
	return err
}

func download(ctx context.Context, m *clientv3.Client, path string) error {
	if _, err := m.Get(ctx, "any"); err != nil { // the member then has all acknowledged writes
		return err
	}
	stream, err := m.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	data, err := io.ReadAll(stream)
	if err != nil && !bug("keeps-partial") {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}
