package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Scenarios returns all scenarios, in an order in which they can share a cluster: those that compact the history come
// last.
func Scenarios() []Scenario {
	return []Scenario{
		{Name: "nothing", Measured: true, enough: none, load: nothing},
		{Name: "transaction with 12 ranges over all keys", enough: always(1), load: largeTransaction},
		{Name: "200 ranges over all keys at once", enough: always(10), load: rangesAtOnce},
		{Name: "10 clients read all keys and retry", enough: always(10), load: readersOfAllKeys},
		{Name: "16 clients list 10,000 keys", Measured: true, enough: always(16), load: listers(16)},
		{Name: "64 clients list 10,000 keys", enough: always(64), load: listers(64)},
		{Name: "JSON range over all keys", enough: always(1), load: rangeInJSON},
		{Name: "1,500 watchers from old revisions do not read", enough: always(1), load: silentWatchers},
		{Name: "small ranges that are not read", enough: always(1), load: silentClients(smallPage())},
		{Name: "snapshots that are not read", enough: always(1), load: silentClients(snapshot())},
		{Name: "watchers of long keys", enough: always(1), load: longKeyWatchers},
		{Name: "10,000 watchers from an old revision", enough: lateWatcherCount, load: lateWatchers},
		{Name: "2,000 connections", enough: always(largePutsOfSegment), load: manyConnections},
		{Name: "400 writers of 1.4 MB", enough: largeWriters, load: largePuts},
		{Name: "slow disk of the leader", prepare: gateLeader, enough: none, load: writeToSlowDisk},
		{Name: "RangeStream client does not read", enough: always(1), load: silentRangeStream},
	}
}

func always(n int) func(Size) int { return func(Size) int { return n } }

func none(Size) int { return 0 }

func nothing(ctx context.Context, _ *Cluster, _ *record) { <-ctx.Done() }

// allKeys returns a request for all keys.
func allKeys() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}} }

// largeTransaction sends a request of a few hundred bytes whose answer is twelve times as large as the store. The
// transaction also contains a put, so every member would have to execute it.
func largeTransaction(ctx context.Context, c *Cluster, r *record) {
	request := &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("txn"), Value: []byte("v")}}},
	}}
	for range 12 {
		request.Success = append(request.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: allKeys()}})
	}
	client := dial(c.Members[c.leader].ClientURL)
	defer client.close()
	c.read(ctx, client, "KV/Txn", request, 12*c.size.Keys, r)
}

// read sends a request whose answer must have at least the given number of pairs.
func (c *Cluster) read(ctx context.Context, client *connection, method string, request message, pairs int, r *record) (ok bool) {
	bytes, err := client.size(ctx, method, request)
	switch {
	case err != nil:
		r.refused(ctx, err)
	case bytes < int64(pairs)*valueBytes:
		r.fault("an answer is too short: it has %d bytes", bytes)
	default:
		r.answered(bytes)
		return true
	}
	return false
}

func rangesAtOnce(ctx context.Context, c *Cluster, r *record) {
	together(200, func(i int) {
		client := dial(c.Members[i%len(c.Members)].ClientURL)
		defer client.close()
		c.read(ctx, client, "KV/Range", allKeys(), c.size.Keys, r)
	})
}

// retryPause is the time after which an impatient client retries a failed request.
const retryPause = 50 * time.Millisecond

// readRepeatedly runs n clients. Each of them sends the same request to one member again and again.
func (c *Cluster) readRepeatedly(ctx context.Context, n int, request *pb.RangeRequest, pairs int, r *record) {
	together(n, func(i int) {
		client := dial(c.Members[i%len(c.Members)].ClientURL)
		defer client.close()
		for ctx.Err() == nil {
			if !c.read(ctx, client, "KV/Range", request, pairs, r) {
				time.Sleep(retryPause)
			}
		}
	})
}

func readersOfAllKeys(ctx context.Context, c *Cluster, r *record) {
	c.readRepeatedly(ctx, 10, allKeys(), c.size.Keys, r)
}

func listers(n int) func(context.Context, *Cluster, *record) {
	return func(ctx context.Context, c *Cluster, r *record) {
		const page = 10_000
		request := &pb.RangeRequest{Key: []byte(keyPrefix), RangeEnd: []byte{0}, Limit: page}
		c.readRepeatedly(ctx, n, request, page, r)
	}
}

// rangeInJSON reads all keys through the JSON gateway, which converts the whole answer.
func rangeInJSON(ctx context.Context, c *Cluster, r *record) {
	const everything = `{"key":"AA==","range_end":"AA=="}`
	url := c.Members[c.leader].ClientURL + "/v3/kv/range"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(everything))
	if err != nil {
		r.fault("%v", err)
		return
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		r.refused(ctx, connectionError(err))
		return
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(answer.Body, 1000))
		var reason struct {
			Code    codes.Code
			Message string
		}
		if err := json.Unmarshal(text, &reason); err != nil {
			r.fault("the gateway answers %s without a reason: %q", answer.Status, text)
		}
		r.refused(ctx, status.Error(reason.Code, reason.Message))
		return
	}
	bytes, err := io.Copy(io.Discard, answer.Body)
	switch {
	case err != nil:
		r.refused(ctx, connectionError(err))
	case bytes < int64(c.size.Keys)*valueBytes:
		r.fault("the gateway's answer is too short: it has %d bytes", bytes)
	default:
		r.answered(bytes)
	}
}

// oldRevision is lower than the revisions of all keys.
const oldRevision = 2

// silentWatchers request the whole history, but read none of it. A member with little memory cannot keep the next response of
// each of them.
func silentWatchers(ctx context.Context, c *Cluster, r *record) {
	const watchers, perConnection = 1500, 50
	var clients []*connection
	for range watchers / perConnection {
		client := dial(c.Members[c.leader].ClientURL)
		defer client.close()
		clients = append(clients, client)
	}
	answers := make([]*http.Response, watchers)
	together(watchers, func(i int) {
		// Each watcher starts at a different revision, so that no two of them need the same part of the history at the
		// same time.
		from := oldRevision + int64(i*c.size.Keys/keysPerTxn/watchers)
		create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from},
		}}
		var err error
		if answers[i], err = clients[i%len(clients)].open(ctx, "Watch/Watch", create, silence{ctx}); err != nil {
			r.refused(ctx, err)
		}
	})
	if c.awaitSteadyMemory(ctx, c.Members[c.leader]) {
		r.answered(0)
	}
	for _, answer := range answers {
		if answer != nil {
			answer.Body.Close()
		}
	}
}

// longKeyWatchers creates watchers whose keys together need twice the memory of the leader.
func longKeyWatchers(ctx context.Context, c *Cluster, r *record) {
	client := c.Members[c.leader].Client()
	defer client.Close()
	suffix := strings.Repeat("k", largeValueBytes)
	for i := range 2 * c.size.MemoryBytes / largeValueBytes {
		client.Watch(ctx, fmt.Sprint(i, suffix))
	}
	if _, err := client.Get(ctx, keyName(0)); err != nil {
		r.refused(ctx, err)
		return
	}
	r.answered(0)
}

func lateWatcherCount(s Size) int { return s.Keys / 30 }

// lateWatchers runs watchers that each wait for the first event of a single key. These events are spread over the whole
// history.
func lateWatchers(ctx context.Context, c *Cluster, r *record) {
	const connections = 20
	watchers := lateWatcherCount(c.size)
	together(connections, func(connection int) {
		client, err := connect(c.Members[connection%len(c.Members)].ClientURL)
		if err != nil {
			r.fault("%v", err)
			return
		}
		defer client.Close()
		together(watchers/connections, func(i int) {
			key := keyName((i*connections + connection) * (c.size.Keys / watchers))
			for answer := range client.Watch(ctx, key, clientv3.WithRev(oldRevision)) {
				if err := answer.Err(); err != nil {
					r.refused(ctx, err)
					return
				}
				if len(answer.Events) > 0 {
					if got := string(answer.Events[0].Kv.Key); got != key {
						r.fault("a watcher of one key received another")
					}
					r.answered(0)
					return
				}
			}
		})
	})
	if n := r.responses(); n < watchers {
		r.fault("%d of %d watchers did not catch up", watchers-n, watchers)
	}
}

const (
	largeValueBytes = 1_400_000 // the request stays below the default limit of 1.5 MiB
	largePrefix     = "large/"
	// largePutsOfSegment is the number of large puts that fill a segment of the log, which has 64 MiB.
	largePutsOfSegment = 64<<20/largeValueBytes + 1
)

// manyConnections opens more connections than the leader has file descriptors, and then writes until the log needs a
// new segment.
func manyConnections(ctx context.Context, c *Cluster, r *record) {
	address := strings.TrimPrefix(c.Members[c.leader].ClientURL, "http://")
	var open []net.Conn
	defer func() {
		for _, conn := range open {
			conn.Close()
		}
	}()
	for range 2000 {
		timeout := time.Second
		if len(open) <= descriptors {
			timeout = patience // these connections must succeed, also on a busy machine
		}
		conn, err := net.DialTimeout("tcp", address, timeout)
		if err != nil {
			break // the backlog of the listener is full
		}
		open = append(open, conn)
		_, _ = conn.Write([]byte(http2.ClientPreface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00")) // an empty SETTINGS frame
	}
	if len(open) <= descriptors {
		r.fault("only %d connections could be opened", len(open))
	}
	c.writeLarge(ctx, 4, largePutsOfSegment, r)
}

// writeLarge puts n large values through any member, with the given number of concurrent writers, and deletes them.
func (c *Cluster) writeLarge(ctx context.Context, writers, n int, r *record) {
	const keys = 20
	value := strings.Repeat("v", largeValueBytes)
	var next atomic.Int64
	together(writers, func(int) {
		for ctx.Err() == nil {
			i := next.Add(1)
			if i > int64(n) {
				return
			}
			if _, err := c.client.Put(ctx, fmt.Sprint(largePrefix, i%keys), value); err != nil {
				r.refused(ctx, err)
				time.Sleep(retryPause)
			} else {
				r.answered(0)
			}
		}
	})
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), pulsePatience)
	defer cancel()
	if _, err := c.client.Delete(limited, largePrefix, clientv3.WithPrefix()); err != nil {
		r.refused(limited, err)
	}
}

func largeWriters(s Size) int { return int(400 * s.MemoryBytes >> 30) }

// largePuts runs so many writers that their requests together exceed the memory of a member.
func largePuts(ctx context.Context, c *Cluster, r *record) {
	writers := largeWriters(c.size)
	c.writeLarge(ctx, writers, 4*writers, r)
}

// silentRangeStream requests all keys but reads nothing of the answer. Meanwhile, a compaction must be able to delete
// overwritten values.
func silentRangeStream(ctx context.Context, c *Cluster, r *record) {
	leader := c.Members[c.leader]
	client := dial(leader.ClientURL)
	defer client.close()
	answer, err := client.open(ctx, "KV/RangeStream", allKeys(), http.NoBody)
	if err != nil {
		r.refused(ctx, err)
		return
	}
	defer answer.Body.Close()
	if err := c.put(ctx, c.size.Keys/10); err != nil {
		r.refused(ctx, err)
		return
	}
	state, err := statusOfMember(ctx, leader)
	if err != nil {
		r.fault("%v", err)
		return
	}
	operator := leader.Client()
	defer operator.Close()
	if _, err := operator.Compact(ctx, state.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		r.fault("the compaction did not finish: %v", err)
		return
	}
	r.answered(0)
}
