package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The store of the rows disk and waits has values of diskValueBytes, which take diskRevisionBytes in the file. Each key
// has diskVersions revisions, so a quarter of the file survives a compaction.
const diskValueBytes, diskRevisionBytes, diskVersions = 900, 1024, 4

const (
	metricSeconds     = "s"
	metricCopy        = "the disk s"
	metricTimesOfCopy = "times the disk"
)

// diskStore is a store in two snapshot files of the same size, from before and after its compaction.
type diskStore struct {
	full, compacted string
	keys            int
	label           string // suffix for the names of rows
}

// disk measures the rows disk and waits, which share a store.
func (b *bench) disk(ctx context.Context) error {
	dir, err := os.MkdirTemp(b.dir, "disk")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	store, err := b.newDiskStore(ctx, dir)
	if err != nil {
		return err
	}
	var steps []func(context.Context, contender, diskStore) error
	if b.wants("disk") {
		steps = append(steps, b.restoreAndSave, b.idleDefrag)
	}
	if b.wants("waits") {
		steps = append(steps, b.waits)
	}
	for _, step := range steps {
		if err := b.turns(func(_ int, server contender) error { return step(ctx, server, store) }); err != nil {
			return err
		}
	}
	return nil
}

// newDiskStore writes a store without a server, and lets the second server save and compact it.
func (b *bench) newDiskStore(ctx context.Context, dir string) (diskStore, error) {
	revisions := int(b.fileBytes / diskRevisionBytes)
	store := diskStore{
		full: filepath.Join(dir, "full.db"), compacted: filepath.Join(dir, "compacted.db"),
		keys: revisions / diskVersions, label: ", " + humanize.Bytes(uint64(b.fileBytes)),
	}
	written := synthetic{keys: store.keys, revisions: revisions, valueBytes: diskValueBytes, random: true}
	create := func(c *cluster) error {
		return written.member(ctx, filepath.Join(c.dir, memberName(0)), memberName(0), c.peers[0])
	}
	return store, b.withMember(ctx, b.servers[1], create, func(c *cluster, client *clientv3.Client) error {
		if err := c.save(ctx, store.full); err != nil {
			return err
		}
		if err := compactAll(ctx, client); err != nil {
			return err
		}
		return c.save(ctx, store.compacted)
	})
}

// withMember lets create make the data directory of a single member, starts the member, and calls use.
func (b *bench) withMember(ctx context.Context, server contender, create func(*cluster) error, use func(*cluster, *clientv3.Client) error) error {
	if server.ours {
		server.command = slices.Concat(server.command, ourFlags)
	}
	dir, err := os.MkdirTemp(b.dir, server.name)
	if err != nil {
		return err
	}
	c, err := newCluster(server, dir, 1)
	if err != nil {
		return err
	}
	defer c.remove()
	if err := create(c); err != nil {
		return err
	}
	if _, _, err := c.startTimed(ctx); err != nil {
		return err
	}
	client, err := dial(c.endpoints...)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(c, client)
}

func (b *bench) restoreAndSave(ctx context.Context, server contender, store diskStore) error {
	timed := func() error { return b.restoreAside(ctx, server, store.full, filepath.Join(b.dir, "restored")) }
	err := b.besideCopy(server, "snapshot restore"+store.label, store.full, b.fileBytes, timed)
	if err = errors.Join(err, os.RemoveAll(filepath.Join(b.dir, "restored"))); err != nil {
		return err
	}
	restore := func(c *cluster) error { return b.restore(ctx, c, store.full) }
	return b.withMember(ctx, server, restore, func(c *cluster, client *clientv3.Client) error {
		hash := func() error { return hashKV(ctx, c, client) }
		if err := b.besideCopy(server, "endpoint hashkv"+store.label, store.full, b.fileBytes, hash); err != nil {
			return err
		}
		return b.besideCopy(server, "snapshot save"+store.label, store.full, b.fileBytes, func() error {
			return c.save(ctx, filepath.Join(c.dir, "saved.db"))
		})
	})
}

func (b *bench) idleDefrag(ctx context.Context, server contender, store diskStore) error {
	restore := func(c *cluster) error { return b.restore(ctx, c, store.compacted) }
	return b.withMember(ctx, server, restore, func(c *cluster, client *clientv3.Client) error {
		return b.besideCopy(server, "defragmentation"+store.label, store.full, b.fileBytes/diskVersions, func() error {
			return defragment(ctx, c, client)
		})
	})
}

// besideCopy records the duration of an operation, and that of a synced copy of the first n bytes of a file.
//
// Of two copies, the faster one counts. A virtual machine may first have to get the memory for the page cache from its
// host, which makes the first copy several times slower than the disk.
func (b *bench) besideCopy(server contender, row, file string, n int64, operation func() error) error {
	var copies [2]float64
	for i := range copies {
		took, err := syncedCopy(file, filepath.Join(b.dir, "copy"), n)
		if err != nil {
			return err
		}
		copies[i] = took.Seconds()
	}
	writeAll()
	start := time.Now()
	if err := operation(); err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	took, copied := time.Since(start).Seconds(), slices.Min(copies[:])
	b.record(server, row, metricSeconds, took)
	b.record(server, row, metricCopy, copied)
	b.record(server, row, metricTimesOfCopy, took/copied)
	return nil
}

// syncedCopy returns how long it takes to copy the first n bytes of a file and to sync the copy, which it then removes.
func syncedCopy(from, to string, n int64) (time.Duration, error) {
	source, err := os.Open(from)
	if err != nil {
		return 0, err
	}
	defer source.Close()
	writeAll()
	start := time.Now()
	target, err := os.Create(to)
	if err != nil {
		return 0, err
	}
	// The struct hides the method ReadFrom, which would let the file system clone the bytes.
	if _, err = io.CopyBuffer(struct{ io.Writer }{target}, io.LimitReader(source, n), make([]byte, 1<<20)); err == nil {
		err = target.Sync()
	}
	took := time.Since(start)
	return took, errors.Join(err, target.Close(), os.Remove(to))
}

// tool returns the path of the server's own command-line client, which is in the directory of the server.
func (s contender) tool() string {
	name := "etcdctl"
	if s.ours {
		name = "upkeepctl"
	}
	return filepath.Join(filepath.Dir(s.command[0]), name)
}

// offlineTool returns the path of the program with the commands of etcdutl for a server.
func (o *options) offlineTool(server contender) string {
	if server.ours {
		return server.tool()
	}
	return o.etcdutl
}

func (c *cluster) save(ctx context.Context, file string) error {
	return runTool(ctx, c.server.tool(), "--endpoints", c.endpoints[0], "snapshot", "save", file)
}

// restoreAside restores a snapshot with the server's own tool, into a directory that no member uses.
func (b *bench) restoreAside(ctx context.Context, server contender, file, dir string) error {
	return runTool(ctx, b.offlineTool(server), "snapshot", "restore", file, "--data-dir", dir)
}

// restore creates the data directory of the only member of c. It uses etcdutl for both servers. After a restore by
// upkeepctl, the member would begin with a compaction, which would run during the measurement.
func (b *bench) restore(ctx context.Context, c *cluster, file string) error {
	name := memberName(0)
	return runTool(ctx, b.etcdutl, "snapshot", "restore", file, "--data-dir", filepath.Join(c.dir, name),
		"--name", name, "--initial-cluster", name+"="+c.peers[0], "--initial-advertise-peer-urls", c.peers[0])
}

func runTool(ctx context.Context, tool string, args ...string) error {
	if out, err := normalPriority(ctx, tool, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", tool, err, out)
	}
	return nil
}
