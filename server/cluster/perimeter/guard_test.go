package perimeter

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The addresses of the tests are reserved for documentation, so no machine has them.
const (
	m1       = "203.0.113.1"
	m2       = "203.0.113.2"
	stranger = "203.0.113.66"
)

// site is the running Guard of m1, its name server and its network.
type site struct {
	*Guard
	*network
	t    testing.TB
	logs *observer.ObservedLogs

	mu       sync.Mutex
	names    map[string]string // a name without an entry gets no answer
	lookups  int
	hasUsers bool
}

func start(t testing.TB, flags ...string) *site {
	return startWith(t, append([]string{"--join=m1,m2,m3"}, flags...)...)
}

func startWith(t testing.TB, flags ...string) *site {
	settings, err := config.Parse(flags, nil)
	if err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.InfoLevel)
	s := &site{t: t, logs: logs, names: map[string]string{"m1": m1, "m2": m2, "m3": "2001:db8::3"}}
	s.network = newNetwork(t)
	self := s.process(1, m1)
	s.Guard = New(Config{
		ID: 1, Settings: settings, Cluster: membership.New(clusterID, 0), HasUsers: func() bool { return s.hasUsers },
		Lookup: s.lookup, Transport: self.Transport, Logger: zap.New(core),
	})
	self.listen("m1", self.NewServer(s.ServerOptions()...))
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return s
}

func (s *site) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	s.mu.Lock()
	address, found := s.names[host]
	s.lookups++
	s.mu.Unlock()
	if !found {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return []netip.Addr{netip.MustParseAddr(address)}, nil
}

func (s *site) edit(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *site) serves(want bool, addresses ...string) {
	s.t.Helper()
	for _, address := range addresses {
		client, peer := s.CheckClient(s.t.Context(), address), s.CheckPeer(s.t.Context(), address)
		if (client == nil) != want || (peer == nil) != want || s.MayJoin(s.t.Context(), address) != want {
			s.t.Errorf("%s: want served: %v; a client gets %v, and a peer %v", address, want, client, peer)
		}
	}
}

func TestOwnMachines(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t)
		s.serves(true, "127.0.0.1:1", "[::1]:1", "@", "", m1, m2+":1", "[::ffff:"+m2+"]:1", "[2001:db8::3%eth0]:1")
		s.serves(true, interfaceAddresses()...)
		s.serves(false, stranger, stranger+":1", "[::ffff:"+stranger+"]:1", "[2001:db8::4]:1")
	})
}

func TestChoicesOfTheOperator(t *testing.T) {
	const (
		clientPair = "--cert-file=c --key-file=k "
		peerPair   = "--peer-cert-file=c --peer-key-file=k "
	)
	for flags, want := range map[string]string{
		"": "",
		"--listen-client-urls=http://0.0.0.0:2379": "client",
		"--listen-peer-urls=http://0.0.0.0:2380":   "",
		"--auto-tls --peer-auto-tls":               "",
		"--join-token-file=secret":                 "join",
		clientPair + peerPair:                      "",
		clientPair + "--trusted-ca-file=ca":        "client",
		peerPair + "--peer-trusted-ca-file=ca":     "peer join",
		peerPair + "--peer-trusted-ca-file=ca --listen-peer-urls=https://0.0.0.0:2380,http://0.0.0.0:2381": "",
	} {
		virtual.Test(t, func(t *testing.T) {
			s := start(t, strings.Fields(flags)...)
			var open []string
			if s.CheckClient(t.Context(), stranger) == nil {
				open = append(open, "client")
			}
			if s.CheckPeer(t.Context(), stranger) == nil {
				open = append(open, "peer")
			}
			if s.MayJoin(t.Context(), stranger) {
				open = append(open, "join")
			}
			if got := strings.Join(open, " "); got != want {
				t.Errorf("%s: a stranger may use %q, want %q", flags, got, want)
			}
		})
	}
}

func TestRemedyWorksWithAConfigFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "upkeep.yaml")
	refusal := func(content string) (err error) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		virtual.Test(t, func(t *testing.T) {
			err = start(t, "--config-file", path).CheckClient(t.Context(), stranger)
		})
		return err
	}
	parts := strings.Split(fmt.Sprint(refusal("name: m1\n")), "`")
	if len(parts) != 3 {
		t.Fatalf("the refusal %q has no line for the config file", parts)
	}
	if err := refusal("name: m1\n" + parts[1]); err != nil {
		t.Errorf("with %q, a client still gets: %v", parts[1], err)
	}
}

func TestContainer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		flags := []string{"--in-container", "--advertise-client-urls=http://localhost:2379"}
		s := startWith(t, flags...)
		for _, address := range interfaceAddresses() {
			_, isRemote := remote(address)
			if err := s.CheckClient(t.Context(), address); (err != nil) != isRemote {
				t.Errorf("a client at %s gets %v", address, err)
			}
		}
		_, variable, _ := strings.Cut(fmt.Sprint(s.CheckClient(t.Context(), stranger)), "the variable ")
		chosen, err := config.Parse(flags, []string{variable})
		if err != nil || chosen.OwnClientsOnly || chosen.ListenClientURLs[0].Host != "0.0.0.0:2379" {
			t.Errorf("the remedy %q does not admit everybody: %v", variable, err)
		}
	})
}

func TestMachineMoves(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t)
		s.serves(true, m2)
		s.edit(func() { s.names["m2"] = stranger })
		s.serves(true, stranger, m2)
		time.Sleep(memory + 2*refreshInterval)
		s.serves(false, m2)
	})
}

func TestRefusalEnds(t *testing.T) {
	for name, cure := range map[string]func(*site){
		"it becomes a member":  func(s *site) { s.add(4, stranger) },
		"it proves the secret": func(s *site) { s.Proved(4, stranger) },
	} {
		virtual.Test(t, func(t *testing.T) {
			s := start(t)
			s.serves(false, stranger)
			cure(s)
			time.Sleep(verdictLasts)
			s.serves(true, stranger)
			if refused := s.RefusedClients(); refused != nil {
				t.Errorf("%s: %v still count as refused", name, refused)
			}
			time.Sleep(time.Hour)
			s.serves(true, stranger)
		})
	}
}

func TestProofMovesWithItsMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t)
		s.Proved(4, stranger)
		s.serves(true, stranger)
		s.Proved(4, "203.0.113.4")
		time.Sleep(memory + 2*refreshInterval)
		s.serves(false, stranger)
	})
}

func TestRefusedClientsAreReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t)
		reports := func(want ...string) {
			t.Helper()
			if got := s.RefusedClients(); !slices.Equal(got, want) {
				t.Errorf("the refused clients are %v, want %v", got, want)
			}
		}
		for range 30 {
			_ = s.CheckClient(t.Context(), stranger+":1")
			time.Sleep(time.Second)
		}
		reports(stranger)
		if n := s.logs.Len(); n != 1 {
			t.Errorf("the log has %d lines, want 1", n)
		}
		s.hasUsers = true
		reports()
		if err := s.CheckClient(t.Context(), stranger); err != nil {
			t.Errorf("with authentication: %v", err)
		}
		s.hasUsers = false
		reports(stranger)
		time.Sleep(reportInterval)
		reports()
	})
}

// Many strangers call while the name server does not answer for m3.
func TestMembersDoNotWait(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := start(t)
		s.edit(func() { delete(s.names, "m3") })
		servedAtOnce := func(address string) {
			t.Helper()
			began := time.Now()
			if err := s.CheckPeer(t.Context(), address); err != nil || time.Since(began) > 0 {
				t.Errorf("%s: %v after %v", address, err, time.Since(began))
			}
		}
		servedAtOnce(m1)
		var strangers sync.WaitGroup
		for i := range 1000 {
			strangers.Go(func() { _ = s.CheckClient(t.Context(), fmt.Sprintf("[2001:db8:66::%d]:1", i)) })
			time.Sleep(10 * time.Millisecond)
			servedAtOnce(m2)
		}
		strangers.Wait()
		s.edit(func() {
			if most := 3 * int(11*time.Second/leastPause); s.lookups > most {
				t.Errorf("%d look-ups, want at most %d", s.lookups, most)
			}
		})
		if n := s.logs.Len(); n != mostRefusals {
			t.Errorf("the log has %d lines, want %d", n, mostRefusals)
		}
	})
}

func BenchmarkCheckClient(b *testing.B) {
	s := start(b)
	b.ReportAllocs()
	for b.Loop() {
		if err := s.CheckClient(b.Context(), m2+":45678"); err != nil {
			b.Fatal(err)
		}
	}
}
