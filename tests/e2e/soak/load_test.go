package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

const (
	keys       = 2000
	valueBytes = 512
	history    = 2000 // revisions that a compaction keeps
	leaseTTL   = 5 * time.Second
)

// load keeps a cluster busy until its context ends. Its clients, watchers and leases are short-lived.
type load struct {
	cluster  *proc.Cluster
	work     sync.WaitGroup
	requests atomic.Int64
	failed   atomic.Int64
	events   atomic.Int64
	early    atomic.Int64 // requests that missed a lease before its time
}

func startLoad(ctx context.Context, c *proc.Cluster) *load {
	l := &load{cluster: c}
	for i := range 8 {
		random := rand.New(rand.NewPCG(uint64(i), 1))
		l.work.Go(func() { l.clients(ctx, random) })
	}
	for i := range 4 {
		random := rand.New(rand.NewPCG(uint64(i), 2))
		l.work.Go(func() { l.watchers(ctx, random) })
	}
	l.work.Go(func() { l.maintain(ctx) })
	return l
}

// connect returns a new client of a random member. The caller closes it. Clients are not shared, because the test also
// looks for leaked connections.
func (l *load) connect(random *rand.Rand) *clientv3.Client {
	m := l.cluster.Members[random.IntN(len(l.cluster.Members))]
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, Logger: zap.NewNop()})
	if err != nil {
		panic(err) // cannot happen: the URL is valid
	}
	return client
}

// count counts a request, and a failure if err is not nil. It ignores requests that were interrupted by the end of the
// load. A lease that has expired is no failure, because a busy machine can delay its renewal for any time.
// clients checks that it has not expired early.
func (l *load) count(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	l.requests.Add(1)
	if err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		l.failed.Add(1)
	}
}

// heldLease is the lease of a client. Its ID is 0 if the grant has failed.
type heldLease struct {
	id clientv3.LeaseID
	// renewed is when the last successful grant or renewal was sent. The lease must last for leaseTTL from then.
	renewed time.Time
}

// clients repeatedly connects, makes 300 requests and disconnects.
func (l *load) clients(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		client := l.connect(random)
		lease := &heldLease{renewed: time.Now()}
		if granted, err := client.Grant(ctx, int64(leaseTTL.Seconds())); err == nil {
			lease.id = granted.ID
		}
		for range 300 {
			if ctx.Err() != nil {
				break
			}
			err := request(ctx, client, random, lease)
			if errors.Is(err, rpctypes.ErrLeaseNotFound) && time.Since(lease.renewed) < leaseTTL {
				l.early.Add(1)
			}
			l.count(ctx, err)
		}
		if random.IntN(2) == 0 {
			_, err := client.Revoke(ctx, lease.id) // the client may repeat this, and then miss the lease
			l.count(ctx, err)
		}
		client.Close()
	}
}

// key returns one of a fixed set of keys.
func key(random *rand.Rand) string { return fmt.Sprintf("soak/%04d", random.IntN(keys)) }

func request(ctx context.Context, client *clientv3.Client, random *rand.Rand, lease *heldLease) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var err error
	value := strings.Repeat(string(rune('a'+random.IntN(26))), valueBytes)
	switch n := random.IntN(20); {
	case n < 9:
		_, err = client.Put(ctx, key(random), value)
	case n < 14:
		_, err = client.Get(ctx, key(random))
	case n < 15:
		_, err = client.Get(ctx, "soak/", clientv3.WithPrefix(), clientv3.WithLimit(100))
	case n < 16:
		_, err = client.Delete(ctx, key(random))
	case n < 17 && lease.id != 0:
		_, err = client.Put(ctx, "leased/"+key(random), value, clientv3.WithLease(lease.id))
	case n < 18 && lease.id != 0:
		sent := time.Now()
		if _, err = client.KeepAliveOnce(ctx, lease.id); err == nil {
			lease.renewed = sent
		}
	default:
		k := key(random)
		_, err = client.Txn(ctx).If(clientv3.Compare(clientv3.Version(k), ">", 0)).
			Then(clientv3.OpPut(k, value)).Else(clientv3.OpPut(k, value), clientv3.OpGet("soak/0000")).Commit()
	}
	return err
}

// watchers repeatedly opens five watches, receives events for up to two seconds, cancels the watches and disconnects.
func (l *load) watchers(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		client := l.connect(random)
		once, cancel := context.WithTimeout(ctx, time.Duration(200+random.IntN(1500))*time.Millisecond)
		var listening sync.WaitGroup
		for range 5 {
			events := client.Watch(once, "soak/", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
			listening.Go(func() {
				for resp := range events {
					l.events.Add(int64(len(resp.Events)))
				}
			})
		}
		listening.Wait()
		cancel()
		client.Close()
	}
}

// maintain compacts twice a second. At random it also defragments a member, takes a snapshot or moves the leadership.
func (l *load) maintain(ctx context.Context) {
	random := rand.New(rand.NewPCG(0, 3))
	ticker := time.NewTicker(500 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		client := l.connect(random)
		if resp, err := client.Get(ctx, "soak/0000"); err == nil && resp.Header.Revision > history {
			_, err = client.Compact(ctx, resp.Header.Revision-history)
			l.count(ctx, err)
		}
		switch url := client.Endpoints()[0]; random.IntN(6) {
		case 0:
			_, err := client.Defragment(ctx, url)
			l.count(ctx, err)
		case 1:
			l.count(ctx, l.snapshot(ctx, client, random.IntN(2) == 0))
		case 2:
			l.count(ctx, moveLead(ctx, client, url))
		}
		client.Close()
	}
}

// snapshot reads a complete snapshot, or only its beginning.
func (l *load) snapshot(ctx context.Context, client *clientv3.Client, complete bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, err := client.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer r.Close()
	if !complete {
		_, err = io.CopyN(io.Discard, r, 1<<10)
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return err
}

// moveLead transfers the leadership to another member if the member at url is the leader.
func moveLead(ctx context.Context, client *clientv3.Client, url string) error {
	status, err := client.Status(ctx, url)
	if err != nil || status.Leader != status.Header.MemberId {
		return err
	}
	list, err := client.MemberList(ctx)
	if err != nil {
		return err
	}
	for _, m := range list.Members {
		if m.ID != status.Leader {
			_, err = client.MoveLeader(ctx, m.ID)
			break
		}
	}
	return err
}
