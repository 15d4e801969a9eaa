package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
)

const bigValueBytes = 4096

// ourFlags turn off the automatic maintenance of Upkeep, which would disturb the measurements.
var ourFlags = []string{"--upkeep-defrag=false", "--upkeep-check-interval=0"}

// upkeepRow is a maintenance operation to measure.
type upkeepRow struct {
	name string
	do   maintain
	// repeatFor is the least time for which the operation is repeated, because one run may see too few requests.
	repeatFor time.Duration
}

// upkeepRows returns the maintenance operations, in an order in which none of them affects the next one.
func (b *bench) upkeepRows() []upkeepRow {
	return []upkeepRow{
		{name: "hash", do: hashKV, repeatFor: b.duration},
		{name: "snapshot", do: saveSnapshot(lowPriority), repeatFor: b.duration},
		{name: "backup", do: b.verifiedBackup(lowPriority), repeatFor: b.duration},
		{name: "compaction", do: b.compaction},
		{name: "defrag", do: defragment},
	}
}

// run runs the operation at least once, and returns the mean duration of a run.
func (r upkeepRow) run(ctx context.Context, c *cluster, operator *clientv3.Client) (time.Duration, error) {
	start := time.Now()
	for runs := 1; ; runs++ {
		err := r.do(ctx, c, operator)
		if total := time.Since(start); err != nil || total >= r.repeatFor {
			return total / time.Duration(runs), err
		}
	}
}

// maintenance measures the effect of maintenance on requests, with a large store on one member.
func (b *bench) maintenance(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error { return b.maintenanceOf(ctx, server) })
}

func (b *bench) maintenanceOf(ctx context.Context, server contender) error {
	if server.ours {
		// The pause between two tasks would count as a part of a repeated backup, and flatter its latencies.
		server.command = append(slices.Clone(server.command), "--upkeep-settle=0")
	}
	c, keys, err := b.fragmented(ctx, server, 1, b.sizeBytes)
	if err != nil {
		return err
	}
	defer c.remove()
	of := ", " + humanize.IBytes(uint64(b.sizeBytes))
	for _, row := range b.upkeepRows() {
		if !b.wants(row.name) {
			continue
		}
		if row.name == "compaction" {
			if err := b.revise(ctx, c); err != nil {
				return err
			}
		}
		if err := b.under(ctx, c, keys, row.name+of, row); err != nil {
			return err
		}
	}
	return nil
}

// fragmented starts members with a store of the given size, only a part of which is in use. It returns the number of
// remaining keys.
func (b *bench) fragmented(ctx context.Context, server contender, members int, size int64) (_ *cluster, left int, err error) {
	if server.ours {
		server.command = append(slices.Clone(server.command), ourFlags...)
	}
	c, err := startFresh(ctx, server, b.dir, members)
	if err != nil {
		return nil, 0, err
	}
	defer func() {
		if err != nil {
			c.remove()
		}
	}()
	keys := int(size / bigValueBytes)
	left = int(float64(keys) * float64(b.inUseBytes) / float64(b.sizeBytes))
	if err := fill(ctx, c, "big", keys, bigValueBytes); err != nil {
		return nil, 0, err
	}
	const perDelete = 500
	if err := inParallel(ctx, c, 8, (keys-left+perDelete-1)/perDelete, func(ctx context.Context, client *clientv3.Client, part int) error {
		from := left + part*perDelete
		_, err := client.Delete(ctx, keyName("big", from), clientv3.WithRange(keyName("big", min(keys, from+perDelete))))
		return err
	}); err != nil {
		return nil, 0, err
	}
	client, err := dial(c.endpoints...)
	if err != nil {
		return nil, 0, err
	}
	defer client.Close()
	if err := compactAll(ctx, client); err != nil {
		return nil, 0, err
	}
	return c, left, b.settle(ctx, c, client)
}

// settle waits until every member has deleted the compacted revisions and committed the deletion.
func (b *bench) settle(ctx context.Context, c *cluster, client *clientv3.Client) error {
	for _, endpoint := range c.endpoints {
		last := int64(-1)
		for quiet := 0; quiet < 3; {
			if _, err := client.Put(ctx, "settle", "v"); err != nil {
				return err
			}
			status, err := client.Status(ctx, endpoint)
			if err != nil {
				return err
			}
			if quiet++; status.DbSizeInUse < last-(1<<20) || last < 0 {
				quiet = 0
			}
			last = status.DbSizeInUse
			routine.Sleep(ctx, time.Second)
		}
	}
	return ctx.Err()
}

func hashKV(ctx context.Context, c *cluster, operator *clientv3.Client) error {
	_, err := operator.HashKV(ctx, c.endpoints[0], 0)
	return err
}

func defragment(ctx context.Context, c *cluster, operator *clientv3.Client) error {
	_, err := operator.Defragment(ctx, c.endpoints[0])
	return err
}

// saveSnapshot receives a snapshot and discards it. Writing it to the local disk would affect the measurement.
func saveSnapshot(receiver priority) maintain {
	return func(ctx context.Context, c *cluster, _ *clientv3.Client) error {
		return receive(ctx, receiver, c.endpoints[0], os.DevNull)
	}
}

// verifiedBackup takes a backup and verifies it by restoring it. Upkeep does both on its own. For etcd, the operator
// needs a script with etcdutl.
func (b *bench) verifiedBackup(receiver priority) maintain {
	return func(ctx context.Context, c *cluster, operator *clientv3.Client) error {
		// The backup is below the directory of the cluster. Both are deleted together, after the measurement.
		dir, err := os.MkdirTemp(c.dir, "backup")
		if err != nil {
			return err
		}
		if c.server.ours {
			parameters := map[string]string{"destination": dir, "backup": "full"}
			return runMaintenance(ctx, operator, schedulepb.Kind_BACKUP, parameters)
		}
		file := filepath.Join(dir, "snapshot.db")
		if err := receive(ctx, receiver, c.endpoints[0], file); err != nil {
			return err
		}
		return runTool(ctx, b.etcdutl, "snapshot", "restore", file, "--data-dir", filepath.Join(dir, "restored"))
	}
}

// revise writes many revisions of a few keys, one per request.
func (b *bench) revise(ctx context.Context, c *cluster) error {
	return inParallel(ctx, c, 500, b.revisions, func(ctx context.Context, client *clientv3.Client, part int) error {
		_, err := client.Put(ctx, keyName("old", part%1000), fmt.Sprintf("%0*d", valueBytes, part))
		return err
	})
}

func (b *bench) compaction(ctx context.Context, _ *cluster, operator *clientv3.Client) error {
	return compactAll(ctx, operator)
}

// compactAll compacts the whole history, and waits until the member that received the request has deleted it.
func compactAll(ctx context.Context, client *clientv3.Client) error {
	now, err := client.Get(ctx, "first")
	if err != nil {
		return err
	}
	_, err = client.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
	return err
}

// runMaintenance starts a maintenance run on an Upkeep server and waits until it ends.
func runMaintenance(ctx context.Context, operator *clientv3.Client, kind schedulepb.Kind, parameters map[string]string) error {
	request := &upkeeppb.RunRequest{Kind: kind}
	for name, value := range parameters {
		request.Parameters = append(request.Parameters, &schedulepb.Parameter{Name: name, Value: value})
	}
	client := upkeeppb.NewUpkeepClient(operator.ActiveConnection())
	opened, err := client.Run(ctx, request)
	if err != nil {
		return err
	}
	stream, err := client.Follow(ctx, &upkeeppb.FollowRequest{Run: opened.Run})
	for err == nil {
		var resp *upkeeppb.FollowResponse
		if resp, err = stream.Recv(); err == nil && resp.Run != nil {
			if resp.Run.State != schedulepb.Run_SUCCEEDED {
				return fmt.Errorf("%s: %s", strings.ToLower(kind.String()), resp.Run.Message)
			}
			return nil
		}
	}
	return err
}
