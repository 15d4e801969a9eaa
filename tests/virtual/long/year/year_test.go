package year

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

var days = flag.Int("days", 0, "let one cluster live for this number of days, with one episode a day")

const (
	// heartbeat is long, because heartbeats take most of the processor time.
	heartbeat = time.Second
	// patience is the time within which the cluster must have recovered from an episode. It includes the ten minutes until a voter counts as
	// lost, and the pause after a task that has failed.
	patience = 45 * time.Minute
	founders = 3
	standbys = 2
	// addresses is small, so that machines often get an address that another one has had.
	addresses = 9
)

func TestYear(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // saves a quarter of the time
	seed, only := longrun.Seed(t)
	for end := time.Now().Add(longrun.Length(t, 0)); !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { live(t, seed) })
		})
		if only || *days > 0 || time.Now().After(end) {
			return
		}
	}
}

// life is the life of one cluster.
type life struct {
	t      *testing.T
	rng    *rand.Rand
	c      *cluster.Cluster
	writer *writer
	list   string // the file in --join, which contains the current addresses of the first three machines
	// machines are all machines that exist, running or not.
	machines      []*cluster.Member
	down          map[*cluster.Member]bool
	copies        map[*cluster.Member]string // an old copy of the data directory
	beforeForcing map[string]bool            // the copies that are older than the last forcing
	taken         map[string]bool            // the addresses of machines that do not belong to the cluster
	voters        int                        // the wanted number
	lostAfter     time.Duration              // until a voter is replaced
	skipped       time.Duration              // by which the clocks of the machines are ahead
	diary         []string                   // printed if the test fails
}

func live(t *testing.T, seed uint64) {
	l := &life{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), list: filepath.Join(t.TempDir(), "machines"), voters: founders, lostAfter: 10 * time.Minute,
		down: map[*cluster.Member]bool{}, copies: map[*cluster.Member]string{}, taken: map[string]bool{}, beforeForcing: map[string]bool{},
	}
	defer func() {
		if t.Failed() {
			t.Logf("the last events:\n%s", strings.Join(l.diary[max(0, len(l.diary)-40):], "\n"))
		}
	}()
	l.found(seed)
	defer l.writer.stop()
	played := 0
	for played < max(1, *days) {
		for _, i := range l.rng.Perm(len(episodes)) {
			l.play(episodes[i])
			played++
			l.skipDay()
		}
	}
	l.writer.stop()
	l.writer.checkKept(t, l.running(), 0)
	t.Logf("%d episodes, %d acknowledged writes, longest pause with a majority %v", played, l.writer.acknowledged(), l.writer.longestPause())
}

// found starts five machines in a random order, up to an hour apart.
func (l *life) found(seed uint64) {
	l.c = cluster.Start(l.t, cluster.Joined(), cluster.Heartbeat(heartbeat), cluster.Seed(seed))
	l.machines = l.c.Members()
	for _, m := range l.machines {
		m.Stop()
		m.Wipe()
		m.Reconfigure(l.useList)
	}
	l.writer = &writer{c: l.c}
	for range standbys {
		l.buy()
	}
	l.publish()
	apart := []time.Duration{time.Millisecond, time.Second, time.Second, 10 * time.Second, 10 * time.Second, time.Minute, time.Minute, time.Minute}[seed%8]
	if seed%32 == 0 {
		apart = time.Hour
	}
	for _, i := range l.rng.Perm(len(l.machines)) {
		time.Sleep(l.upTo(apart))
		l.start(l.machines[i])
	}
	l.awaitRecovery()
	if seed%8 != 0 { // most of the time would be spent waiting for the ten minutes of the default policy
		l.lostAfter = 90 * time.Second
		l.setPolicy()
	}
	l.writer.start()
}

// skipDay sets the clocks of all machines to the next day, so daily maintenance becomes due. Waiting would cost a minute of processor time.
func (l *life) skipDay() {
	l.skipped += 24 * time.Hour
	for _, m := range l.machines {
		m.SetClock(l.skipped)
	}
}

func (l *life) setPolicy() {
	_, err := l.c.Leader().UpkeepClient().SetPolicy(l.t.Context(), &upkeeppb.SetPolicyRequest{
		Policy: &schedulepb.Policy{Members: &schedulepb.MembersPolicy{Voters: int32(l.voters), ReplaceAfter: int64(l.lostAfter)}},
	})
	l.must(err)
}

func (l *life) useList(cfg *config.Config) { cfg.Join = []string{l.list} }

func (l *life) play(e episode) {
	l.note("--- %s", e.name)
	before := l.writer.acknowledged()
	e.play(l)
	if l.rng.IntN(2) == 0 {
		time.Sleep(l.upTo(30 * time.Second))
		l.crashMeanwhile()
	}
	l.awaitRecovery()
	l.c.Refresh()
	l.awaitWrite()
	l.writer.checkKept(l.t, l.running(), before)
	if pause := l.writer.longestPause(); pause > longestElection {
		l.t.Fatalf("%s: no write was acknowledged for %v, although a majority was running", e.name, pause)
	}
}

// crashMeanwhile lets a random machine crash while the cluster recovers from an episode. It may be needed for a majority, so writes may stop.
func (l *life) crashMeanwhile() {
	defer l.withoutMajority()()
	m := l.anyOf(l.running())
	l.crash(m)
	time.Sleep(l.upTo(time.Minute))
	l.start(m)
}

// withoutMajority allows writes to stop. The returned function waits until they continue.
func (l *life) withoutMajority() (end func()) {
	l.writer.excuse(true)
	return func() {
		if !l.t.Failed() {
			l.awaitWrite()
			l.writer.excuse(false)
		}
	}
}

func (l *life) awaitWrite() {
	before := l.writer.acknowledged()
	l.await("a write is acknowledged", func() bool { return l.writer.acknowledged() > before+1 })
}

// awaitRecovery waits until the running machines are exactly the members of the cluster, and the wanted number of them vote.
func (l *life) awaitRecovery() {
	l.await("the cluster has recovered", func() bool { return l.problem() == "" })
}

func (l *life) await(goal string, condition func() bool) {
	l.t.Helper()
	for end := time.Now().Add(patience); !condition(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			l.t.Fatalf("it takes more than %v until %s: %s", patience, goal, l.problem())
		}
	}
}

// problem says why the cluster has not recovered yet, or returns "" if it has.
func (l *life) problem() string {
	running := l.running()
	for _, m := range running {
		if err := m.Ended(); err != nil {
			l.t.Fatalf("%s has ended: %v", m.Name, err)
		}
		if !serves(m) {
			return m.Name + " does not serve clients"
		}
	}
	for _, m := range running {
		members, voters := membersOf(m), 0
		for _, one := range members {
			if !slices.ContainsFunc(running, func(r *cluster.Member) bool { return isAt(one, r) }) {
				return fmt.Sprintf("%s lists %s (%x) at %v, which does not run there", m.Name, one.Name, one.ID, one.PeerURLs)
			}
			if !one.IsLearner {
				voters++
			}
		}
		if len(members) != len(running) || voters != l.voters {
			return fmt.Sprintf("%s lists %d members with %d voters, want %d with %d", m.Name, len(members), voters, len(running), l.voters)
		}
	}
	return ""
}

func serves(m *cluster.Member) bool {
	s := m.Server()
	if s == nil || s.Leader() == 0 {
		return false
	}
	select {
	case <-s.Ready():
		return true
	default:
		return false
	}
}

func membersOf(m *cluster.Member) []member.Member {
	if s := m.Server(); s != nil {
		return s.Members()
	}
	return nil
}

// isAt reports whether an entry of the member list describes the process on a machine.
func isAt(entry member.Member, m *cluster.Member) bool {
	s := m.Server()
	return s != nil && s.ID() == entry.ID && slices.Equal(entry.PeerURLs, []string{m.PeerURL()})
}

func (l *life) running() []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(l.machines), func(m *cluster.Member) bool { return l.down[m] })
}

// voting returns the running machines that vote.
func (l *life) voting() []*cluster.Member {
	return slices.DeleteFunc(l.running(), func(m *cluster.Member) bool {
		return !slices.ContainsFunc(membersOf(m), func(one member.Member) bool { return isAt(one, m) && !one.IsLearner })
	})
}

// victim returns a running machine: the leader, another voter or a standby.
func (l *life) victim() *cluster.Member {
	if l.rng.IntN(3) == 0 {
		return l.c.Leader()
	}
	return l.anyOf(l.running())
}

func (l *life) anyOf(machines []*cluster.Member) *cluster.Member {
	return machines[l.rng.IntN(len(machines))]
}

func (l *life) upTo(d time.Duration) time.Duration { return time.Duration(l.rng.Int64N(int64(d))) }

func (l *life) note(format string, args ...any) {
	l.diary = append(l.diary, time.Now().UTC().Format("Jan 2 15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (l *life) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// publish writes the addresses of the machines to the file in --join, and passes them to the client.
func (l *life) publish() {
	var hosts []string
	for _, m := range l.machines {
		hosts = append(hosts, m.Host)
	}
	l.must(os.WriteFile(l.list+".new", []byte(strings.Join(hosts[:founders], "\n")), 0o600))
	l.must(os.Rename(l.list+".new", l.list))
	l.writer.use(hosts)
}
