package flags

import (
	"fmt"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// Each look-up takes longer than an attempt to connect may. The members must find each other, and --force-new-cluster
// must not take the other member for lost.
func TestSlowNameServer(t *testing.T) {
	t.Parallel()
	free, dir := ports.Free(t, 4), t.TempDir()
	resolver := names{a: map[string][4]byte{"m.example.test.": {127, 0, 0, 1}}, delay: 3 * time.Second}.serve(t)
	at := func(host string, i int) string { return fmt.Sprintf("http://%s:%d", host, free[i]) }
	start := func(i int, more ...string) *server.Server {
		cfg, err := config.Parse(append(more,
			"--name", fmt.Sprint("m", i), "--data-dir", fmt.Sprint(dir, "/m", i),
			"--initial-cluster", "m0="+at("m.example.test", 0)+",m1="+at("m.example.test", 1),
			"--listen-peer-urls", at("127.0.0.1", i), "--initial-advertise-peer-urls", at("m.example.test", i),
			"--listen-client-urls", at("127.0.0.1", 2+i), "--advertise-client-urls", at("127.0.0.1", 2+i),
		), nil)
		check(t, err)
		s, err := server.Start(deadline(t), cfg, server.Options{Resolver: resolver})
		check(t, err)
		t.Cleanup(s.Kill)
		return s
	}
	start(0)
	s := start(1)
	check(t, routine.Await(deadline(t), s.Ready()))
	check(t, s.Close())
	s = start(1, "--force-new-cluster")
	check(t, routine.Await(deadline(t), s.Ready()))
	if len(s.Members()) != 2 {
		t.Error("the member was forced, although the other one runs")
	}
}
