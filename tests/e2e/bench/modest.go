package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/uneven"
)

// The row modest has modestBytes of uneven data, and sends modestRate puts per second.
// With modestSeed, its objects have 100 B to 100 kB.
const modestBytes, modestRate, modestSeed = 200_000_000, 300, 4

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
	file := filepath.Join(b.dir, "modest.db")
	defer os.Remove(file)
	if err := b.saveUneven(ctx, file); err != nil {
		return err
	}
	if err := b.turns(func(_ int, server contender) error { return b.floors(server, file) }); err != nil {
		return err
	}
	for _, m := range []modestMachine{{"plain", nil, 0}, {"syncs of 10 ms", slowSyncs, 0}, {"4 busy loops", nil, 4}} {
		if !b.scenarios.MatchString(m.name) {
			continue
		}
		err := b.turns(func(_ int, server contender) error { return b.maintainOn(ctx, server, m, file) })
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// saveUneven creates the snapshot from which all members of the row start.
func (b *bench) saveUneven(ctx context.Context, file string) error {
	empty := func(*cluster) error { return nil }
	return b.withMember(ctx, b.servers[1], empty, func(c *cluster, client *clientv3.Client) error {
		data := uneven.New(modestSeed, modestBytes)
		data.Values = mixedValues()
		if err := data.Fill(ctx, client); err != nil {
			return err
		}
		return c.save(ctx, file)
	})
}

// floors records the duration of single passes over the file. No task is faster than the slowest pass that it needs.
func (b *bench) floors(server contender, file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	row := "one pass over " + humanize.Bytes(uint64(len(data)))
	start := time.Now()
	crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
	b.record(server, row, "CRC-32C s", time.Since(start).Seconds())
	start = time.Now()
	sha256.Sum256(data)
	b.record(server, row, "SHA-256 s", time.Since(start).Seconds())
	took, err := syncedCopy(file, filepath.Join(b.dir, "copy"), int64(len(data)))
	b.record(server, row, metricCopy, took.Seconds())
	return err
}

func (b *bench) maintainOn(ctx context.Context, server contender, m modestMachine, file string) error {
	stop, err := startBusyLoops(ctx, m.busyLoops)
	if err != nil {
		return err
	}
	defer stop()
	if m.wrapper == nil { // it slows down only servers
		if err := b.timeRestore(ctx, server, "restore, "+m.name, file); err != nil {
			return err
		}
	}
	if server.ours { // the usual pause after a task would count as a part of the next one
		server.command = slices.Concat(server.command, []string{"--upkeep-settle=1s"})
	}
	restore := func(c *cluster) error { return b.restore(ctx, c, file) }
	return b.withMember(ctx, server, restore, func(c *cluster, _ *clientv3.Client) error {
		measure := func(name string, operation maintain) error {
			c.awaitDeletions(ctx)
			writeAll()
			return b.press(ctx, c, name+", "+m.name, modestRate, putOne(1000), operation)
		}
		save := func(ctx context.Context, c *cluster, _ *clientv3.Client) error {
			return c.save(ctx, filepath.Join(c.dir, "saved.db"))
		}
		c.server.wrapper = m.wrapper
		if err := c.restartWarm(ctx); err != nil {
			return err
		}
		backup := b.verifiedBackup(normalPriority)
		err := errors.Join(measure("hash", hashKV), measure("snapshot", save), measure("backup", backup))
		if server.ours { // etcd's script never compresses
			c.server.command = slices.Concat(c.server.command, []string{"--upkeep-backup-compress=false"})
		}
		if err = errors.Join(err, c.restartWarm(ctx)); err != nil {
			return err
		}
		return errors.Join(measure("backup without compression", backup), measure("defragmentation", defragment))
	})
}

func (b *bench) timeRestore(ctx context.Context, server contender, row, file string) error {
	dir := filepath.Join(b.dir, "restored")
	defer os.RemoveAll(dir)
	writeAll()
	start := time.Now()
	err := b.restoreAside(ctx, server, file, dir)
	b.record(server, row, metricSeconds, time.Since(start).Seconds())
	return err
}

// restartWarm restarts the members. Only etcd reads the whole file at its start, so a first hash gives both servers a
// warm memory map.
func (c *cluster) restartWarm(ctx context.Context) error {
	c.stop()
	if _, _, err := c.startTimed(ctx); err != nil {
		return err
	}
	hash := func(ctx context.Context, client *clientv3.Client, _ int) error { return hashKV(ctx, c, client) }
	return inParallel(ctx, c, 1, 1, hash)
}
