package identity

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Two members return after the third one was forced. They wait until it has stopped for good.
func TestMajorityReturnsBesideForcedMember(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		forced, old := c.Member(0), c.Members()[1:]
		forced.Stop()
		revision := c.Put("acknowledged", "1")
		time.Sleep(time.Second)
		kill(old...)
		forced.Reconfigure(force)
		forced.Restart()
		for _, m := range old {
			c.SlowLink(forced, m, 100*time.Millisecond, 0) // so that they can elect a leader first
			m.Run()
		}
		expectHeld := func(when string) {
			t.Helper()
			if time.Sleep(30 * time.Second); accepts(old[0], "k") || accepts(old[1], "k") {
				t.Fatalf("the old members take writes %s", when)
			}
		}
		expectHeld("after their start")
		sides := fmt.Sprintf("has taken 0 writes since, and this member has revision %d", revision)
		expectRival(t, sides, old...)
		expectRival(t, "this one was forced", forced)
		for _, m := range c.Members() {
			if !strings.Contains(page(t, c, m, "/metrics"), "\nupkeep_server_two_clusters 1\n") {
				t.Errorf("the metrics of %s do not show the other cluster", m.Name)
			}
			if health := page(t, c, m, "/health"); !strings.Contains(health, fmt.Sprint(m == forced)) {
				t.Errorf("the health of %s is %s", m.Name, health)
			}
		}
		forced.Stop()
		time.Sleep(5 * time.Second)
		forced.Restart()
		expectHeld("after a restart of the forced member")
		c.Partition(forced)
		expectHeld("while the forced member is cut off")
		c.Heal()
		forced.Stop()
		for _, m := range old {
			if m.AwaitReady(); !has(t, m, "acknowledged") {
				t.Errorf("%s has lost a write", m.Name)
			}
		}
		expectKept(t, old...)
		expectRival(t, "", old...)
	})
}

// forceFirst stops all members, and forces the first one. The cluster no longer counts the others as its members.
func forceFirst(c *cluster.Cluster) (forced *cluster.Member, old []*cluster.Member) {
	forced, old = c.Member(0), c.Members()[1:]
	kill(c.Members()...)
	for _, m := range old {
		c.Forget(m)
	}
	forced.Reconfigure(force)
	forced.Restart()
	return forced, old
}

// expectWaiting lets time pass, and checks that the members are held.
func expectWaiting(t *testing.T, after time.Duration, members ...*cluster.Member) {
	t.Helper()
	time.Sleep(after)
	if slices.ContainsFunc(members, isReady) {
		t.Fatal("an old member serves clients")
	}
	expectRival(t, "takes no writes", members...)
}

// The forced cluster has grown on other machines, and continues without the member that was forced.
func TestOldMembersBesideRegrownCluster(t *testing.T) {
	for name, haveMet := range map[string]bool{"they have met the forced member": true, "they have not": false} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t)
				time.Sleep(time.Second)
				forced, old := forceFirst(c)
				heirs := []*cluster.Member{c.AddMember(false), c.AddMember(false)}
				if time.Sleep(5 * time.Second); haveMet {
					for _, heir := range heirs { // so that only the forced member can tell of them
						c.Mute(heir, old[0])
					}
					run(t, old[0])
					time.Sleep(10 * time.Second)
					forced.Stop()
				} else {
					forced.Stop()
					run(t, old[0])
				}
				expectWaiting(t, 30*time.Second, old[0])
				c.Heal()
				run(t, old[1])
				expectWaiting(t, 20*time.Second, old...)
				expectRival(t, "this one was forced", heirs...)
			})
		})
	}
}

func TestSuccessorIsRememberedUntilOperatorChooses(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		forced, old := forceFirst(c)
		id := forced.Server().ID()
		restartOld := func() {
			kill(old...)
			for _, m := range old {
				m.Run()
			}
		}
		run(t, old...)
		expectWaiting(t, 5*time.Second, old...)
		forced.Kill()
		restartOld()
		expectWaiting(t, 10*time.Second, old...)
		old[0].AwaitReady()
		write(t, old[0], "in its absence")
		forced.Restart()
		expectWaiting(t, 10*time.Second, old...)

		forced.Kill()
		old[0].AwaitReady()
		_, err := old[0].Client().MemberRemove(t.Context(), id)
		succeed(t, err)
		time.Sleep(3 * time.Second)
		forced.Restart()
		restartOld()
		if time.Sleep(10 * time.Second); !accepts(old[0], "chosen") || !has(t, old[1], "in its absence") {
			t.Error("the side that the operator has chosen does not continue")
		}
	})
}

// A member is forced while it is cut off. One that restarts may join a majority, but does not complete one.
func TestRestartBesideForcedMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(5))
		time.Sleep(time.Second)
		forced, m := c.Member(0), c.Member(1)
		c.Partition(forced)
		forced.Reconfigure(force)
		c.Heal()
		m.Restart()
		write(t, m, "k")
		kill(m, c.Member(2))
		time.Sleep(5 * time.Second)
		m.Launch()
		if time.Sleep(20 * time.Second); accepts(c.Member(3), "k") {
			t.Error("the member has given the others a majority")
		}
		kill(forced, m)
	})
}

// Two members are forced one after the other, so that neither has the other in its member list. The third is not forced
// beside them.
func TestTwoForcedMembers(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		kill(c.Members()...)
		for _, m := range c.Members() {
			m.Reconfigure(force)
		}
		c.Member(0).Restart()
		c.Member(0).Stop()
		c.Member(1).Restart()
		c.Member(2).Launch()
		if time.Sleep(10 * time.Second); accepts(c.Member(2), "k") {
			t.Error("a member was forced beside a forced one")
		}
		c.Member(2).Kill()
		c.Member(0).Restart()
		time.Sleep(30 * time.Second)
		expectRival(t, "That member was forced", c.Members()[:2]...)
		c.Member(0).Kill()
	})
}

// The only machine in the list loses its disk, and founds an empty cluster while it is cut off.
func TestEmptyClusterBesideRealOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		listed, other := c.Member(0), c.JoinMember()
		c.Put("k", "v")
		listed.Kill()
		listed.Wipe()
		other.Reconfigure(force)
		c.Partition(listed)
		listed.Restart()
		c.Heal()
		time.Sleep(10 * time.Second)
		expectRival(t, "has the data of cluster", listed, other)
		listed.Kill()
	})
}

// A member that is forced without any data has no member list. It finds the old cluster through --initial-cluster,
// although that cluster has removed it, and does not call it.
func TestForcedMemberWithoutDataFindsOldCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		forced, old := c.Member(0), c.Members()[1:]
		id := forced.Server().ID()
		c.Put("k", "v")
		time.Sleep(6 * time.Second)
		forced.Kill()
		forced.Wipe()
		forced.Reconfigure(func(cfg *config.Config) { cfg.InitialClusterState = config.ClusterExisting })
		forced.Run()
		c.Wait("the empty member to stop", func() bool { return forced.Ended() != nil })
		c.Forget(forced)
		kill(c.Members()...)
		forced.Kill()
		forced.Reconfigure(force)
		forced.Restart()
		forced.Kill()
		for _, m := range old {
			m.Run()
		}
		time.Sleep(10 * time.Second)
		if _, err := old[0].Client().MemberRemove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		forced.Restart()
		time.Sleep(30 * time.Second)
		expectRival(t, "same ID", forced, old[0], old[1])
		forced.Kill()
	})
}

func kill(machines ...*cluster.Member) {
	for _, m := range machines {
		m.Kill()
	}
}

// accepts reports whether a member acknowledges a write.
func accepts(m *cluster.Member, key string) bool {
	if !isReady(m) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_, err := m.Client().Put(ctx, key, "1")
	return err == nil
}

func isReady(m *cluster.Member) bool {
	s := m.Server()
	return s != nil && routine.Closed(s.Ready()) && !routine.Closed(s.Done())
}

// rivalOf returns the error about a second cluster in the endpoint status of a member, or "".
func rivalOf(m *cluster.Member) string {
	for _, text := range m.Status().Errors {
		if strings.HasPrefix(text, "there are two clusters") {
			return text
		}
	}
	return ""
}

// expectRival checks that both kinds of status report a second cluster with the given text. "" expects no report.
func expectRival(t *testing.T, text string, members ...*cluster.Member) {
	t.Helper()
	for _, m := range members {
		if got := rivalOf(m); !strings.Contains(got, text) || text == "" && got != "" {
			t.Errorf("%s reports %q, want %q", m.Name, got, text)
		}
		expectProblem(t, m, text)
	}
}

// page returns the response of a member's client port to a GET request.
func page(t *testing.T, c *cluster.Cluster, m *cluster.Member, path string) string {
	t.Helper()
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.Network().Host("127.0.9.9").Dial(ctx, address)
	}
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Get(m.ClientURL() + path)
	succeed(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	succeed(t, err)
	return string(body)
}
