// Package returning checks how members catch up after an absence during which much was written. The links to these
// members are slow. All members must serve clients again in the end, and must not receive much more data than they
// missed.
package returning

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const (
	linkBytesPerSecond  = 16 << 20
	writeBytesPerSecond = linkBytesPerSecond / 5
	valueBytes          = 64 << 10
)

// scene is a cluster with a client that writes until stopWriter is called.
type scene struct {
	*cluster.Cluster
	t          *testing.T
	logs       *observer.ObservedLogs
	stopWriter func()

	mu      sync.Mutex
	written int64
}

func begin(t *testing.T, members int) *scene {
	core, logs := observer.New(zapcore.InfoLevel)
	s := &scene{t: t, logs: logs, Cluster: cluster.Start(t, cluster.Members(members), cluster.Heartbeat(100*time.Millisecond),
		cluster.Logger(zap.New(core)))}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for i := 0; ctx.Err() == nil; i++ {
			s.put(fmt.Sprint("live", i%50))
			time.Sleep(time.Second * valueBytes / writeBytesPerSecond)
		}
	}()
	s.stopWriter = func() { cancel(); <-ended }
	return s
}

// put writes through any running member. It repeats the request until it succeeds.
func (s *scene) put(key string) {
	value := strings.Repeat("v", valueBytes)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, err := s.Client().Put(ctx, key, value)
		cancel()
		if err == nil {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written += valueBytes
}

// write writes the given number of bytes, spread over different keys.
func (s *scene) write(bytes int) {
	for i := range bytes / valueBytes {
		s.put(fmt.Sprint("missed", i))
	}
}

func (s *scene) writtenBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.written
}

// stateTransfers returns how many state transfers the members have started.
func (s *scene) stateTransfers() int {
	return s.logs.FilterMessage("sending database snapshot").Len()
}

// waitServing waits until each member answers a linearizable read. The member then has all data that was written before
// that read.
func (s *scene) waitServing(limit time.Duration, members ...*cluster.Member) {
	s.t.Helper()
	for _, m := range members {
		s.WaitFor(limit, m.Name+" to answer a linearizable read", func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			client := m.NewClient()
			defer client.Close()
			_, err := client.Get(ctx, "live0", clientv3.WithCountOnly())
			return err == nil
		})
	}
}

// stopFollowers stops the given number of followers and returns them. Then it writes the given number of bytes, which
// these followers miss.
func (s *scene) stopFollowers(members, missed int) (stopped []*cluster.Member) {
	leader := s.Leader()
	for _, m := range s.Members() {
		if m != leader && len(stopped) < members {
			stopped = append(stopped, m)
			m.Stop()
		}
	}
	s.write(missed)
	return stopped
}

// dropLogs overwrites and compacts data until the log of each running member is larger than its state. The members then
// drop their logs, so that a returning member needs a state transfer.
func (s *scene) dropLogs(missed int) {
	for range 4 {
		s.write(missed)
		s.Compact(s.Put("mark", "v"))
		for _, m := range s.Members() {
			if m.Running() {
				m.Defrag()
			}
		}
	}
	time.Sleep(200 * time.Millisecond) // members drop their logs at a tick
}

func TestReturn(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	const missed = 8 << 20
	// limit is long enough for the transfer over the slow link, for elections, and for the pause after a receiver has
	// refused a state transfer.
	const limit = time.Second*missed/linkBytesPerSecond + 7*time.Second
	// maxLogRatio is the maximum number of bytes that a member may receive for each missed byte, if it catches up from
	// the log. It is higher than 1, because a leader first sends a single message of up to 1 MiB and repeats it with
	// each heartbeat until the member answers.
	const maxLogRatio = 1.4
	for _, test := range []struct {
		name    string
		members int
		leave   func(s *scene) (away []*cluster.Member)
		// meanwhile runs when the member has received half of the data.
		meanwhile    func(s *scene, back *cluster.Member)
		maxTransfers int
		// maxRatio is the maximum number of bytes that the member may receive for each missed byte.
		maxRatio float64
	}{{
		name: "the log is sent", members: 3, maxTransfers: 0, maxRatio: maxLogRatio,
		leave: func(s *scene) []*cluster.Member { return s.stopFollowers(1, missed) },
	}, {
		name: "two members", members: 5, maxTransfers: 0, maxRatio: maxLogRatio,
		leave: func(s *scene) []*cluster.Member { return s.stopFollowers(2, missed) },
	}, {
		name: "the log is sent, another member leads", members: 3, maxTransfers: 0, maxRatio: maxLogRatio,
		leave:     func(s *scene) []*cluster.Member { return s.stopFollowers(1, missed) },
		meanwhile: func(s *scene, _ *cluster.Member) { s.Leader().Restart() },
	}, {
		name: "the state is sent", members: 3, maxTransfers: 1, maxRatio: 0.5,
		leave: func(s *scene) []*cluster.Member {
			away := s.stopFollowers(1, missed)
			s.dropLogs(missed)
			return away
		},
	}, {
		name: "the state is sent, leadership moves", members: 3, maxTransfers: 3, maxRatio: 0.5,
		leave: func(s *scene) []*cluster.Member {
			away := s.stopFollowers(1, missed)
			s.dropLogs(missed)
			return away
		},
		meanwhile: func(s *scene, back *cluster.Member) {
			for _, m := range s.Members() {
				if m != s.Leader() && m != back {
					s.MoveLeader(m)
					return
				}
			}
		},
	}, {
		name: "the state is sent, the leader goes away", members: 3, maxTransfers: 3, maxRatio: 1.1,
		leave: func(s *scene) []*cluster.Member {
			away := s.stopFollowers(1, missed)
			s.dropLogs(missed)
			return away
		},
		meanwhile: func(s *scene, _ *cluster.Member) { s.Leader().Restart() },
	}} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := begin(t, test.members)
				defer s.stopWriter()
				before := s.writtenBytes()
				back := test.leave(s)
				transfersBefore := s.stateTransfers()
				received := map[*cluster.Member]int64{}
				for _, m := range back {
					received[m] = m.ReceivedFromPeers()
					s.NarrowLink(m, linkBytesPerSecond)
					m.Launch()
				}
				start := time.Now()
				if test.meanwhile != nil {
					s.Wait("half of the missed data to arrive", func() bool { return back[0].ReceivedFromPeers()-received[back[0]] > missed/2 })
					test.meanwhile(s, back[0])
				}
				s.waitServing(time.Minute, back...)
				took := time.Since(start)
				lacked := s.writtenBytes() - before
				for _, m := range back {
					ratio := float64(m.ReceivedFromPeers()-received[m]) / float64(lacked)
					t.Logf("%s was ready after %v, received %.2f bytes per byte missed; %d state transfers", m.Name, took, ratio, s.stateTransfers()-transfersBefore)
					if ratio > test.maxRatio {
						t.Errorf("%s received %.2f bytes per byte missed, want at most %.1f", m.Name, ratio, test.maxRatio)
					}
				}
				if n := s.stateTransfers() - transfersBefore; n > test.maxTransfers || took > limit {
					t.Errorf("%d state transfers were started, want at most %d; catching up may take at most %v", n, test.maxTransfers, limit)
					for _, l := range s.logs.All() {
						if !l.Time.Before(start) {
							t.Log(l.Time.Sub(start), l.Message, l.ContextMap())
						}
					}
				}
			})
		})
	}
}

// The next leader has never heard from a crashed one, so it must guess where their logs agree.
func TestFormerLeaderGetsTheLog(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	virtual.Test(t, func(t *testing.T) {
		s := begin(t, 3)
		s.stopWriter()
		former := s.Leader()
		former.Kill()
		s.write(40 << 20) // more than a leader keeps in memory
		time.Sleep(2 * time.Second)
		former.Launch()
		s.waitServing(time.Minute, former)
		if n := s.stateTransfers(); n > 0 {
			t.Errorf("%d state transfers were started; the log should have been enough", n)
		}
	})
}
