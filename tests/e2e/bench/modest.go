package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/uneven"
)

// The row modest has modestBytes of uneven data, and sends modestRate puts per second.
const modestBytes, modestRate = 100_000_000, 300

// slowSyncs is a command that adds 10 ms to each sync of a program, as on many cloud disks.
var slowSyncs = strings.Fields("strace -D -f --seccomp-bpf -o " + os.DevNull +
	" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=10000")

// modestMachine is a way to make this machine slower.
type modestMachine struct {
	name      string
	wrapper   []string
	busyLoops int
}

// modest measures maintenance under a light load, also on a slow disk and on a busy machine.
func (b *bench) modest(ctx context.Context) error {
	for _, m := range []modestMachine{{"plain", nil, 0}, {"syncs of 10 ms", slowSyncs, 0}, {"4 busy loops", nil, 4}} {
		if err := b.turns(func(_ int, server contender) error { return b.maintainOn(ctx, server, m) }); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

func (b *bench) maintainOn(ctx context.Context, server contender, m modestMachine) error {
	c, err := b.startUneven(ctx, server, 1)
	if err != nil {
		return err
	}
	defer c.remove()
	c.stop()
	c.server.command = slices.Concat(m.wrapper, c.server.command)
	if _, _, err := c.startTimed(ctx); err != nil {
		return err
	}
	// Only etcd reads the whole file at its start. A first hash gives both servers a warm memory map.
	warm := func(ctx context.Context, client *clientv3.Client, _ int) error { return hashKV(ctx, c, client) }
	if err := inParallel(ctx, c, 1, 1, warm); err != nil {
		return err
	}
	stop, err := startBusyLoops(ctx, m.busyLoops)
	if err != nil {
		return err
	}
	defer stop()
	measure := func(name string, operation maintain) error {
		writeAll()
		return b.press(ctx, c, name+", "+m.name, modestRate, putOne(1000), operation)
	}
	return errors.Join(
		measure("hash", hashKV), measure("snapshot", saveSnapshot(normalPriority)),
		measure("backup", b.verifiedBackup(normalPriority)), measure("defragmentation", defragment),
	)
}

// startUneven starts a member with the data of a seed.
func (b *bench) startUneven(ctx context.Context, server contender, seed uint64) (*cluster, error) {
	c, err := b.startFilled(ctx, server, sustainedLoad{members: 1, keys: 1, valueBytes: valueBytes})
	if err != nil {
		return nil, err
	}
	err = inParallel(ctx, c, 1, 1, func(ctx context.Context, client *clientv3.Client, _ int) error {
		return uneven.New(seed, modestBytes).Fill(ctx, client)
	})
	if err != nil {
		c.remove()
		return nil, err
	}
	return c, nil
}
