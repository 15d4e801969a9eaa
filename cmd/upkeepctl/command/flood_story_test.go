package command

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/mvcc/autocompact"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// This file draws the floods of TestAnyFullDisk, and plays them until the disks are full.

// flood says how clients fill the disks as fast as they can, and what happens next.
type flood struct {
	members   int
	layout    string // of the disks; see floodedCluster.disks
	diskBytes int64
	syncTime  time.Duration
	retention autocompact.Retention
	recovers  bool

	percent int // of the room on a disk, for data that is there before the flood
	// The flood has small keys if keyBytes is set, and otherwise large values.
	keyBytes, valueBytes int
	overwrites           bool
	leases               int
	through              string
	writers              int // for each member that they write through
	pause, deadline      time.Duration

	absent   string // how a follower misses the flood, if it does
	then     string // what happens to the full cluster before anyone looks at it
	replace  string // when a member is replaced: while the disks are "full", or when they were "emptied"
	replaced int    // its index
}

func drawFlood(rng *rand.Rand) flood {
	const ms = time.Millisecond
	f := flood{
		members:   oneOf(rng, 1, 1, 3, 3, 3, 3, 3, 5),
		layout:    oneOf(rng, "equal", "equal", "one large", "one small", "all share", "two share"),
		diskBytes: oneOf[int64](rng, leastDiskBytes, leastDiskBytes, leastDiskBytes*5/4),
		syncTime:  oneOf(rng, ms/5, 2*ms, 20*ms),
		retention: oneOf(rng,
			autocompact.Retention{Mode: autocompact.CompactPeriodic},
			autocompact.Retention{Mode: autocompact.CompactPeriodic, Period: oneOf(rng, time.Minute, time.Hour)}),
		recovers: rng.IntN(3) == 0,
		percent:  oneOf(rng, 0, 10, rng.IntN(60)),
		through:  oneOf(rng, "leader", "follower", "all", "all"),
		pause:    oneOf(rng, 0, 0, 30*ms),
		deadline: oneOf(rng, 400*ms, 5*time.Second, 20*time.Second),
		absent:   oneOf(rng, "stopped", "", "", "", "partitioned"),
		then:     oneOf(rng, "nothing", "nothing", "restart", "delete"),
		replace:  oneOf(rng, "never", "full", "full", "emptied"),
	}
	if rng.IntN(5) < 2 {
		f.keyBytes, f.valueBytes = oneOf(rng, 80, 300, 300, 1000, 1000), oneOf(rng, 0, 100, 400)
		f.writers, f.leases = oneOf(rng, 1, 4), oneOf(rng, 0, 0, 1, 100)
		if f.leases > 0 {
			f.then = "expire"
		} else if f.then == "nothing" {
			f.then = "delete"
		}
	} else {
		f.valueBytes = oneOf(rng, 100_000, 1_000_000, 1_400_000)
		f.writers, f.overwrites = oneOf(rng, 1, 8, 32), rng.IntN(4) > 0
	}
	f.replaced = rng.IntN(f.members)
	if f.layout == "one large" && rng.IntN(2) == 0 { // no write then passes a member that is short of space
		f.through = "leader"
	}
	if f.members == 1 {
		f.layout, f.through, f.absent = "equal", "leader", ""
	}
	if f.layout == "all share" {
		f.diskBytes *= oneOf[int64](rng, 1, 2)
	}
	return f
}

// floodedCluster is a cluster in which a flood happens.
type floodedCluster struct {
	flood
	t        *testing.T
	c        *cluster.Cluster
	leaseIDs []clientv3.LeaseID
	// replacing is set during a replacement, because the operator makes one at a time.
	replacing bool
}

// floodTTL is the time to live of the leases, which outlasts the flood.
const floodTTL = 5 * time.Minute

func startFlood(t *testing.T, seed uint64) *floodedCluster {
	f := drawFlood(rand.New(rand.NewPCG(seed, 4)))
	t.Logf("%+v", f)
	p := &floodedCluster{flood: f, t: t}
	const segmentBytes = 64_000_000 // as outside of tests
	p.c = cluster.Start(t, append(p.disks(),
		cluster.Seed(seed), cluster.Members(f.members), cluster.LogSegments(segmentBytes),
		cluster.Configure(func(c *config.Config) {
			c.AutoCompaction, c.Upkeep.RecoverNoSpace = f.retention, f.recovers
		}))...)
	p.c.MoveLeader(p.c.Member(0))
	for _, m := range p.c.Members() {
		m.SlowDisk(f.syncTime)
	}
	for range f.leases {
		lease, err := p.c.Client().Grant(t.Context(), int64(floodTTL.Seconds()))
		if err != nil {
			t.Fatal(err)
		}
		p.leaseIDs = append(p.leaseIDs, lease.ID)
	}
	return p
}

// sharing returns the number of members that share a disk.
func (f flood) sharing() int { return map[string]int{"all share": f.members, "two share": 2}[f.layout] }

// disks returns the disks of the layout. The first member leads.
func (p *floodedCluster) disks() (options []cluster.Option) {
	all := make([]int, p.members)
	for i := range all {
		all[i] = i
	}
	sharing := p.sharing()
	groups := slices.Collect(slices.Chunk(all[sharing:], 1))
	if sharing > 0 {
		groups = append(groups, all[:sharing])
	}
	for _, group := range groups {
		bytes := p.diskBytes
		switch {
		case p.layout == "one large" && group[0] == 0:
			bytes *= 8
		case p.layout == "one small" && group[0] != 1:
			bytes += bytes / 2
		}
		options = append(options, cluster.Disk(bytes, group...))
	}
	return options
}

// fill writes the data, and then floods the cluster until all writers are refused.
func (p *floodedCluster) fill() {
	p.writeData()
	members := p.c.Members()
	switch absent := members[len(members)-1]; p.absent {
	case "stopped":
		absent.Stop()
		defer absent.Launch()
	case "partitioned":
		p.c.Partition(absent)
		defer p.c.Heal()
	}
	if p.absent != "" {
		members = members[:len(members)-1]
	}
	switch p.through {
	case "leader":
		members = members[:1]
	case "follower":
		members = members[1:2]
	}
	// With a short retention, a slow flood may never fill the disks.
	var written atomic.Int64
	var writers sync.WaitGroup
	for _, m := range members {
		client := m.Client()
		for writer := range p.writers {
			writers.Go(func() {
				for n, failures := 0, 0; failures < 3 && written.Load() < 3*p.diskBytes; n++ {
					ops, bytes := p.puts(fmt.Sprint("flood/", m.Name, "/", writer, "/"), n)
					if failures++; p.commits(client, ops, p.deadline) {
						failures = 0
						written.Add(bytes)
					}
					time.Sleep(p.pause + time.Duration(failures)*100*time.Millisecond)
				}
			})
		}
	}
	writers.Wait()
	p.t.Logf("the flood has written %d MiB", written.Load()>>20)
}

func (p *floodedCluster) writeData() {
	room := p.diskBytes / int64(max(1, p.sharing()))
	const values, valueBytes = 50, 10_000
	value := strings.Repeat("v", valueBytes)
	for n := range room * int64(p.percent) / 100 / (values * valueBytes) {
		var ops []clientv3.Op
		for i := range values {
			ops = append(ops, clientv3.OpPut(fmt.Sprint("data/", n, "/", i), value))
		}
		if !p.commits(p.c.Client(), ops, time.Minute) {
			return // members that share a disk each keep their own reserve
		}
	}
}

// puts returns a transaction of a writer, and about the space that it takes.
func (p *floodedCluster) puts(prefix string, n int) (ops []clientv3.Op, bytes int64) {
	value := strings.Repeat("v", p.valueBytes)
	if p.keyBytes == 0 {
		if !p.overwrites {
			prefix += fmt.Sprint(n)
		}
		return []clientv3.Op{clientv3.OpPut(prefix, value)}, int64(p.valueBytes)
	}
	lease := clientv3.NoLease
	if p.leases > 0 {
		lease = p.leaseIDs[n%p.leases]
	}
	const mostOps = 128
	for i := range mostOps {
		key := fmt.Sprintf("%s%0*d", prefix, p.keyBytes-len(prefix), n*mostOps+i)
		ops = append(ops, clientv3.OpPut(key, value, clientv3.WithLease(lease)))
	}
	return ops, int64(mostOps * (p.keyBytes + p.valueBytes + keyBytes))
}

func (p *floodedCluster) commits(client *clientv3.Client, ops []clientv3.Op, deadline time.Duration) bool {
	ctx, cancel := context.WithTimeout(p.t.Context(), deadline)
	defer cancel()
	_, err := client.Txn(ctx).Then(ops...).Commit()
	return err == nil
}

// happen plays what happens to the full cluster before the operator looks at it.
func (p *floodedCluster) happen() {
	switch p.then {
	case "delete":
		p.ctl("del --prefix flood/")
	case "expire":
		time.Sleep(floodTTL)
	case "restart":
		for _, m := range p.c.Members() {
			m.Kill()
		}
		for _, m := range p.c.Members() {
			m.Launch()
		}
	}
}
