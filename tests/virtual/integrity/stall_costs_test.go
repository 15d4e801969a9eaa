package integrity

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

const (
	requestTimeout = 7 * time.Second
	// trialTime is the time for which clients start calls, and patience the timeout of each.
	trialTime, patience = 14 * time.Second, 20 * time.Second
)

// TestWhatAStallCosts crosses the length and the place of a stall with the kinds of clients. Below the request timeout,
// none of them sees an error. Each kind states what it may see beyond that.
func TestWhatAStallCosts(t *testing.T) {
	for _, fault := range []struct {
		name   string
		length time.Duration
		steady bool   // each sync has this length
		inGate string // the role that the gate tests
	}{
		{name: "0.5s", length: 500 * time.Millisecond},
		{name: "2s", length: 2 * time.Second, inGate: "leader"},
		{name: "6s", length: 6 * time.Second, inGate: "follower"},
		{name: "12s", length: 12 * time.Second},
		{name: "for good", length: time.Hour, inGate: "leader"},
		{name: "steadily slow", length: 2200 * time.Millisecond, steady: true, inGate: "follower"},
	} {
		for role, choose := range roles {
			t.Run(fault.name+"/"+role, func(t *testing.T) {
				if role != fault.inGate {
					longrun.Only(t)
				}
				virtual.Test(t, func(t *testing.T) {
					s := newStallTrial(t, choose, fault.length)
					clients := map[string]func() error{
						"one endpoint":                 s.oneEndpoint(),
						"all endpoints":                s.allEndpoints(),
						"fresh token":                  s.freshToken(),
						"quiet watch":                  s.quietWatch(),
						"waiter for a lock":            s.lockWaiter(),
						"watch that requires a leader": s.leaderWatch(), // after the compactions of the others
					}
					time.Sleep(time.Second) // until the clients are connected to all their endpoints
					if fault.steady {
						s.sick.SlowDisk(fault.length)
					} else {
						s.sick.Stall(stall.Log, fault.length)
					}
					s.run(clients)
				})
			})
		}
	}
}

// A put whose token a member does not know yet is sent on if the log hangs, even if it has arrived before the member
// has noticed that. Otherwise, it waits for one request timeout.
func TestPutWaitsForItsToken(t *testing.T) {
	for _, c := range []struct {
		stage  stall.Stage
		want   string
		within time.Duration
	}{
		{stall.Log, phrases.NotExecuted, asideTime},
		{stall.Applier, "request timed out", requestTimeout + time.Second},
	} {
		virtual.Test(t, func(t *testing.T) {
			s := newStallTrial(t, roles["follower"], time.Minute)
			s.cluster.WaitApplied()
			s.sick.Stall(c.stage, s.length)
			defer s.sick.EndStalls()
			login, err := s.healthy.Authenticate(t.Context(), "root", "secret")
			s.must(nil, err)
			ctx, cancel := context.WithTimeout(t.Context(), c.within)
			defer cancel()
			ctx = metadata.AppendToOutgoingContext(ctx, "token", login.Token, "client-api-version", "3.7")
			_, err = pb.NewKVClient(otherClient(t, s.cluster, s.sick)).Put(ctx, &pb.PutRequest{Key: []byte("k")})
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("while the %v hangs, the put returns %v, want %q", c.stage, err, c.want)
			}
		})
	}
}

// stallTrial is a cluster with authentication. Each method for a kind of client prepares this client, and returns the
// function that runs during the stall.
type stallTrial struct {
	t       *testing.T
	cluster *cluster.Cluster
	sick    *cluster.Member
	length  time.Duration
	healthy *clientv3.Client // of another member
}

func newStallTrial(t *testing.T, choose func(*cluster.Cluster) *cluster.Member, length time.Duration) *stallTrial {
	c := cluster.Start(t, cluster.Configure(func(c *config.Config) { c.BcryptCost = 4 }))
	s := &stallTrial{t: t, cluster: c, sick: choose(c), length: length}
	enableAuth(t, c)
	s.healthy = s.connect(another(c, s.sick).ClientURL())
	t.Cleanup(func() { s.must(s.healthy.AuthDisable(context.Background())) }) // for the checks of the cluster
	return s
}

func (s *stallTrial) run(clients map[string]func() error) {
	var running sync.WaitGroup
	for kind, client := range clients {
		running.Go(func() {
			if err := client(); err != nil {
				s.t.Errorf("%s: %v", kind, err)
			}
		})
	}
	running.Wait()
	s.sick.EndStalls()
	s.sick.SlowDisk(0)
}

func (s *stallTrial) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stallTrial) isLong() bool { return s.length >= requestTimeout }

func (s *stallTrial) endpoints() []string { return s.cluster.ClientConfig().Endpoints }

func (s *stallTrial) logIn(endpoints ...string) (*clientv3.Client, error) {
	cfg := s.cluster.ClientConfig()
	cfg.Endpoints, cfg.Username, cfg.Password, cfg.DialTimeout = endpoints, "root", "secret", patience
	return clientv3.New(cfg)
}

func (s *stallTrial) connect(endpoints ...string) *clientv3.Client {
	client, err := s.logIn(endpoints...)
	s.must(nil, err)
	s.t.Cleanup(func() { client.Close() })
	return client
}

// repeat starts calls at a steady rate. In a long stall, those may fail that start within the excused time.
func (s *stallTrial) repeat(excused time.Duration, call func(context.Context) error) func() error {
	const interval = 350 * time.Millisecond
	return func() error {
		errs := make([]error, trialTime/interval)
		var calls sync.WaitGroup
		for n := range errs {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(s.t.Context(), patience)
				defer cancel()
				if err := call(ctx); !s.isLong() || time.Duration(n)*interval >= excused {
					errs[n] = err
				}
			})
			time.Sleep(interval)
		}
		calls.Wait()
		return errors.Join(errs...)
	}
}

func putAndGet(ctx context.Context, client *clientv3.Client) error {
	_, putErr := client.Put(ctx, "k", "")
	_, getErr := client.Get(ctx, "k")
	return errors.Join(putErr, getErr)
}

func (s *stallTrial) oneEndpoint() func() error {
	client := s.connect(s.sick.ClientURL())
	return s.repeat(s.length-requestTimeout+time.Second, func(ctx context.Context) error {
		return putAndGet(ctx, client)
	})
}

// asideTime is the time after which a member refuses new calls.
const asideTime = 2 * time.Second

func (s *stallTrial) allEndpoints() func() error {
	client := s.connect(s.endpoints()...)
	return s.repeat(asideTime, func(ctx context.Context) error { return putAndGet(ctx, client) })
}

func (s *stallTrial) freshToken() func() error {
	return s.repeat(asideTime, func(ctx context.Context) error {
		client, err := s.logIn(s.endpoints()...)
		if err != nil {
			return err
		}
		defer client.Close()
		for range s.endpoints() { // the client uses them in turn
			if _, err := client.Put(ctx, "k", ""); err != nil {
				return err
			}
		}
		return nil
	})
}

// waitAtSick starts wait with a client of the sick member, and then gives this client all endpoints. During the stall,
// release is called. In a long stall, wait must return soon after the request timeout.
func (s *stallTrial) waitAtSick(wait func(*clientv3.Client) error, release func() error) func() error {
	client, ended := s.connect(s.sick.ClientURL()), make(chan error, 1)
	go func() { ended <- wait(client) }()
	time.Sleep(time.Second)
	client.SetEndpoints(s.endpoints()...)
	return func() error {
		limit := time.After(patience)
		if s.isLong() {
			limit = time.After(requestTimeout + 2*time.Second)
		}
		time.Sleep(min(s.length/2, asideTime))
		if err := release(); err != nil {
			return err
		}
		select {
		case err := <-ended:
			return err
		case <-limit:
			return errors.New("the client still waits")
		}
	}
}

func (s *stallTrial) watch(ctx context.Context, key string) func() error {
	return s.waitAtSick(func(client *clientv3.Client) error {
		if resp := <-client.Watch(ctx, key); len(resp.Events) != 1 {
			return errors.Join(errors.New("the event is missing"), resp.Err())
		}
		return nil
	}, func() error {
		_, err := s.healthy.Put(s.t.Context(), key, "")
		return err
	})
}

// afterCompaction compacts the revision at which a waiting client would resume. Only a long stall may reveal that.
func (s *stallTrial) afterCompaction(client func() error) func() error {
	s.must(s.healthy.Put(s.t.Context(), "k", ""))
	resp, err := s.healthy.Put(s.t.Context(), "k", "")
	s.must(nil, err)
	s.must(s.healthy.Compact(s.t.Context(), resp.Header.Revision))
	return func() error {
		if err := client(); !s.isLong() || !errors.Is(err, rpctypes.ErrCompacted) {
			return err
		}
		return nil
	}
}

func (s *stallTrial) quietWatch() func() error {
	return s.afterCompaction(s.watch(s.t.Context(), "quiet"))
}

func (s *stallTrial) leaderWatch() func() error {
	return s.watch(clientv3.WithRequireLeader(s.t.Context()), "led")
}

func (s *stallTrial) lockWaiter() func() error {
	lock := func(client *clientv3.Client) (*concurrency.Mutex, error) {
		session, err := concurrency.NewSession(client)
		if err != nil {
			return nil, err
		}
		mutex := concurrency.NewMutex(session, "lock")
		return mutex, mutex.Lock(s.t.Context())
	}
	held, err := lock(s.healthy)
	s.must(nil, err)
	return s.afterCompaction(s.waitAtSick(func(client *clientv3.Client) error {
		_, err := lock(client)
		return err
	}, func() error { return held.Unlock(s.t.Context()) }))
}
