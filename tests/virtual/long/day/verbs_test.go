package day

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

const (
	// valueBytes is the size of the values that fill the database.
	valueBytes = 64 << 10
	// rottenKey is the key whose value is damaged.
	rottenKey = "precious"
)

// fill writes n values. It returns the last revision, or 0 if a write exceeded the quota.
func (d *day) fill(n int, key func(int) string) (rev int64) {
	d.t.Helper()
	value := strings.Repeat("f", valueBytes)
	for i := range n {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		resp, err := d.c.Client().Put(ctx, key(i), fmt.Sprint(i)+value)
		cancel()
		switch {
		case errors.Is(err, rpctypes.ErrNoSpace):
			return 0
		case err != nil:
			d.t.Fatalf("put: %v", err)
		}
		rev = resp.Header.Revision
		if i%20 == 0 {
			// Pause after every 20 values, so that the members commit these together. This keeps both the number and
			// the size of the commits small.
			time.Sleep(time.Second)
		}
	}
	return rev
}

func (d *day) delete(key string) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if _, err := d.c.Client().Delete(ctx, key); err != nil {
		d.t.Fatalf("delete: %v", err)
	}
}

func (d *day) kill(m *cluster.Member) {
	d.overseer.setDown(m, true)
	m.Kill()
}

func (d *day) restart(m *cluster.Member) {
	d.overseer.setDown(m, false)
	m.Restart()
}

// startRun requests a maintenance run for one member.
func (d *day) startRun(kind schedulepb.Kind, m *cluster.Member, parameters ...*schedulepb.Parameter) (run uint64) {
	d.t.Helper()
	resp, err := d.c.Leader().UpkeepClient().Run(d.t.Context(), &upkeeppb.RunRequest{
		Kind: kind, Members: []uint64{m.Server().ID()}, Parameters: parameters,
	})
	if err != nil {
		d.t.Fatalf("%s: %v", kind, err)
	}
	return resp.Run
}

// waitRun waits until a run has succeeded.
func (d *day) waitRun(id uint64) {
	d.t.Helper()
	var run *schedulepb.Run
	d.c.WaitFor(time.Hour, fmt.Sprintf("run %d", id), func() bool {
		for _, r := range d.c.Leader().Maintenance().Runs {
			if r.Id == id && r.State != schedulepb.Run_OPEN {
				run = r
			}
		}
		return run != nil
	})
	if run.State != schedulepb.Run_SUCCEEDED {
		d.t.Fatalf("%s: %s\n%s", run.Kind, run.Message, d.c.EventLines(d.c.Events(0)))
	}
}

// read returns all keys of a member.
func (d *day) read(m *cluster.Member) map[string]string {
	d.t.Helper()
	resp, err := m.Client().Get(d.t.Context(), "", clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		d.t.Fatalf("reading %s: %v", m.Name, err)
	}
	state := map[string]string{}
	for _, kv := range resp.Kvs {
		state[string(kv.Key)] = string(kv.Value)
	}
	return state
}
