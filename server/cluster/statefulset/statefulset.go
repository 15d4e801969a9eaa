// Package statefulset tells a member in a Kubernetes pod which machines its cluster is to have: one for each replica of the StatefulSet.
//
// With --join-statefulset store and --join store-headless.shop.svc.cluster.local, three replicas are these machines:
//
//	store-0.store-headless.shop.svc.cluster.local:2380
//	store-1.store-headless.shop.svc.cluster.local:2380
//	store-2.store-headless.shop.svc.cluster.local:2380
//
// The number of replicas comes from the API server. A flag could not contain it, because a change would restart all pods. A mounted ConfigMap
// would be too late: Kubernetes stops the surplus pods at once, and updates files a minute later. But a pod must know why it is stopped. If it is
// only restarted, it stays a member. If it is surplus, it has to leave, or the remaining pods would lose their majority.
//
// A member that has data starts and runs without the API server.
package statefulset

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Interval is the time between two questions to the API server.
const Interval = 3 * time.Second

// Set is the StatefulSet of this pod. Its methods can be called concurrently.
type Set struct {
	name    string
	service string // host:port
	api     api
	logger  *zap.Logger

	rolloutRefused atomic.Bool // whether the log says that UnblockRollout lacks a permission

	mu struct {
		sync.Mutex
		replicas int
		asked    time.Time // when the question was sent whose answer is replicas
		unknown  error     // the reason if the API server has never answered
		failing  bool      // whether the log says that the API server does not answer
	}
}

// Open returns the StatefulSet with the given name. service is the DNS name of its headless Service, with the port for members. The function dial
// connects to the API server. If it is nil, the network is used.
func Open(name, service string, dial Dial, logger *zap.Logger) (*Set, error) {
	a, err := findAPI(dial)
	if err != nil {
		return nil, fmt.Errorf("--join-statefulset: %w", err)
	}
	return newSet(name, service, a, logger), nil
}

func newSet(name, service string, a api, logger *zap.Logger) *Set {
	s := &Set{name: name, service: service, api: a, logger: logger}
	s.mu.unknown = errors.New("the API server has not answered yet")
	return s
}

// Close closes the connection to the API server. The next call opens another one.
func (s *Set) Close() { s.api.client.CloseIdleConnections() }

// Ask returns the current number of replicas.
func (s *Set) Ask(ctx context.Context) (int, error) {
	began := time.Now()
	replicas, err := s.api.replicas(ctx, s.name)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		if !began.Before(s.mu.asked) { // otherwise, a later question has overtaken this one
			s.mu.replicas, s.mu.asked, s.mu.unknown, s.mu.failing = replicas, began, nil, false
		}
		return replicas, nil
	}
	err = fmt.Errorf("read the number of replicas of StatefulSet %s: %w", s.name, err)
	if s.mu.unknown != nil {
		s.mu.unknown = err
	}
	if !s.mu.failing && ctx.Err() == nil {
		s.mu.failing = true
		s.logger.Warn("the cluster cannot follow the size of its StatefulSet at the moment", zap.Error(err))
	}
	return 0, err
}

// Follow asks regularly, until ctx ends. It is for a member that has not started yet, so it also calls UnblockRollout.
func (s *Set) Follow(ctx context.Context) {
	for routine.Sleep(ctx, Interval) == nil {
		if _, err := s.Ask(ctx); err == nil { // it logs the error
			s.UnblockRollout(ctx)
		}
	}
}

// Replicas returns the last answer of the API server, or an error if there was none.
func (s *Set) Replicas() (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.replicas, s.mu.unknown
}

// Machines returns the sorted addresses of the pods, according to the last answer of the API server.
func (s *Set) Machines() ([]string, error) {
	replicas, err := s.Replicas()
	if err != nil {
		return nil, err
	}
	if replicas == 0 {
		return nil, fmt.Errorf("StatefulSet %s has no replicas", s.name)
	}
	machines := make([]string, replicas)
	for i := range machines {
		machines[i] = fmt.Sprintf("%s-%d.%s", s.name, i, s.service)
	}
	slices.Sort(machines)
	return machines, nil
}

// ordinal returns the number of the pod in which a member runs. It returns false if the member runs elsewhere.
func (s *Set) ordinal(m membership.Member) (int, bool) {
	for _, text := range m.PeerURLs {
		u, err := url.Parse(text)
		if err != nil {
			continue
		}
		pod, service, _ := strings.Cut(u.Host, ".")
		digits, isOurs := strings.CutPrefix(pod, s.name+"-")
		if n, err := strconv.ParseUint(digits, 10, 31); err == nil && isOurs && service == s.service {
			return int(n), true
		}
	}
	return 0, false
}

// Surplus returns the members whose pods do not exist with the given number of replicas. No member is surplus with 0 replicas: that only switches
// the cluster off, and it continues when the pods return. The member with the highest number comes first.
func (s *Set) Surplus(members []membership.Member, replicas int) []membership.Member {
	surplus := slices.DeleteFunc(slices.Clone(members), func(m membership.Member) bool {
		n, isPod := s.ordinal(m)
		return !isPod || n < replicas || replicas == 0
	})
	number := func(m membership.Member) int { n, _ := s.ordinal(m); return n }
	slices.SortFunc(surplus, func(a, b membership.Member) int { return number(b) - number(a) })
	return surplus
}

// Voters returns the wanted number of voters: one for each replica, and all other voters that exist. So the planner promotes every pod, and never
// removes a voter to shrink the cluster. It would not know which pods stay.
func (s *Set) Voters(members []membership.Member) int {
	wanted, _ := s.Replicas() // 0 while it is unknown, which keeps the voters as they are
	replicas := wanted
	for _, m := range members {
		if n, isPod := s.ordinal(m); !m.IsLearner && (!isPod || n >= replicas) {
			wanted++
		}
	}
	return wanted
}
