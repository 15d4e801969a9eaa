package localcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/enginetest"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// features are the settings of a suite of tests.
type features struct{ Passwords, TLS, Backups, Retention, LikeEtcd bool }

const combinations = 1 << 5

func featuresOf(bits int) features {
	return features{bits&1 != 0, bits&2 != 0, bits&4 != 0, bits&8 != 0, bits&16 != 0}
}

// TestSecondTestIsLikeTheFirst plays a story twice with the same clients, with a reset in between. It does so with
// no and with all features, and with a drawn combination and its opposite. The full run has all combinations.
func TestSecondTestIsLikeTheFirst(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	seed, _ := longrun.Seed(t)
	drawn := rand.New(rand.NewPCG(seed, 0)).Perm(combinations / 2)
	if !longrun.Asked(t) {
		drawn = slices.Compact([]int{0, drawn[0]})
	}
	for _, bits := range drawn {
		for _, f := range []features{featuresOf(bits), featuresOf(^bits)} {
			t.Run(fmt.Sprintf("%+v", f), func(t *testing.T) {
				s := newSuite(t, f)
				first := s.play(t)
				s.command(t, "reset")
				if second := s.play(t); !slices.Equal(first, second) {
					t.Errorf("the first test gets\n%s\n\nand the second\n%s",
						strings.Join(first, "\n"), strings.Join(second, "\n"))
				}
			})
		}
	}
}

// suite has everything that the tests of a user share.
type suite struct {
	features
	cluster    *Cluster
	fixture    *clientv3.Client        // enables authentication
	client     func() *clientv3.Client // connects at its first use
	repository string
}

func newSuite(t *testing.T, f features) *suite {
	s := &suite{features: f, repository: t.TempDir()}
	plan := Plan{Members: 3, Dir: t.TempDir(), TLS: f.TLS, Flags: []string{"--bcrypt-cost=4"}}
	client := clientv3.Config{DialTimeout: enginetest.DialTimeout, Logger: zap.NewNop()}
	if f.TLS {
		client.TLS = enginetest.Must(plan.Certificates().Client())
	}
	if f.Backups {
		plan.Flags = append(plan.Flags, "--upkeep-backup-to="+s.repository)
	}
	if f.Retention {
		plan.Flags = append(plan.Flags, "--auto-compaction-retention=2m")
	}
	if f.LikeEtcd {
		plan.Like = config.LikeEtcd
	}
	s.cluster = enginetest.Must(StartVirtual(Config{Plan: plan}))
	t.Cleanup(func() { s.cluster.Close() })
	client.Endpoints = s.cluster.Endpoints()
	connect := func() *clientv3.Client {
		c := enginetest.Must(clientv3.New(client))
		t.Cleanup(func() { c.Close() })
		return c
	}
	s.fixture, s.client = connect(), sync.OnceValue(connect)
	if f.Passwords {
		client.Username, client.Password = "root", "secret"
	}
	return s
}

func (s *suite) command(t *testing.T, line string) {
	t.Helper()
	if _, err := s.cluster.Command(t.Context(), line); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
}

// play returns the answers that one test gets.
func (s *suite) play(t *testing.T) (answers []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	note := func(format string, args ...any) { answers = append(answers, fmt.Sprintf(format, args...)) }
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("after %q: %v", answers, err)
		}
	}
	get := func(revision int64) {
		if got, err := s.client().Get(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(revision)); err != nil {
			note("get at %d: %v", revision, err)
		} else {
			note("get at %d: %v at revision %d", revision, got.Kvs, got.Header.Revision)
		}
	}

	s.command(t, "advance 30s") // the first backup must not race with the puts
	if s.Passwords {
		must(s.fixture.UserAdd(ctx, "root", "secret"))
		must(s.fixture.UserGrantRole(ctx, "root", "root"))
		must(s.fixture.AuthEnable(ctx))
	}
	get(0)
	for i := range 5 {
		must(s.client().Put(ctx, "k", fmt.Sprint(i)))
	}
	event := <-s.client().Watch(ctx, "k", clientv3.WithRev(6))
	note("watch: %v, %v", event.Events, event.Err())
	s.command(t, "snapshot")
	s.command(t, "advance 6m") // the token expires, so the next one has a late index
	get(2)
	get(0)
	if s.Backups {
		for _, m := range enginetest.Must(enginetest.Must(backup.Open(s.repository)).List(ctx)).Backups {
			note("%s backup up to revision %d", m.Kind, m.ToRevision)
		}
		if !strings.HasSuffix(answers[len(answers)-1], "backup up to revision 6") {
			t.Errorf("there is no backup of this test: %q", answers)
		}
	}
	must(s.client().Compact(ctx, 6+enginetest.Must(s.client().Delete(ctx, "k")).Deleted))
	return answers
}
