package identity

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// bothKinds runs a test with members that have --join, and with members that have --initial-cluster.
func bothKinds(t *testing.T, test func(*testing.T, *cluster.Cluster)) {
	for name, options := range map[string][]cluster.Option{"joined": {cluster.Joined()}, "static": nil} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, options...)
				c.Put("before", "1")
				time.Sleep(time.Second) // until all members know their lineage
				test(t, c)
			})
		})
	}
}

// The flag has no effect while the cluster runs. After a power failure, the member that has it lacks a write, and boots
// long before the others.
func TestForcingFlagIsForgotten(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		m, others := c.Member(0), c.Members()[1:]
		m.Reconfigure(force)
		time.Sleep(70 * time.Second)
		m.Stop()
		c.Put("acknowledged", "1")
		kill(others...)
		m.Run()
		time.Sleep(30 * time.Second)
		others[0].Run()
		if m.AwaitReady(); !has(t, m, "acknowledged") {
			t.Fatal("the member was forced")
		}
	})
}

// Earlier releases recorded only that the member has the flag, or took back that it was forgotten.
func TestFlagWasForgottenBeforeUpgrade(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		time.Sleep(time.Second)
		m := c.Member(0)
		m.Stop()
		kill(c.Members()[1:]...)
		file := filepath.Join(m.DataDir(), "member", "snap", "lineage.json")
		record, _, err := datadir.ReadChecked(vfs.OS{}, file)
		succeed(t, err)
		succeed(t, os.WriteFile(file, bytes.Replace(record, []byte("{"), []byte(`{"forced":true,`), 1), 0o600))
		m.Reconfigure(force)
		m.Run()
		expectAskedAgain(t, m)
	})
}

// expectAskedAgain checks that the flag of a member does not act, until the operator does what the status says.
func expectAskedAgain(t *testing.T, m *cluster.Member) {
	t.Helper()
	for range 2 {
		m.Kill()
		m.Run()
		if time.Sleep(20 * time.Second); accepts(m, "early") {
			t.Fatal("the member was forced because the others are silent")
		}
	}
	const step = "once without --force-new-cluster"
	expectProblem(t, m, step)
	if got := strings.Join(m.Status().Errors, "\n"); !strings.Contains(got, step) {
		t.Errorf("the status has the errors %q", got)
	}
	for _, hasFlag := range []bool{false, true} {
		m.Kill()
		m.Reconfigure(func(cfg *config.Config) { cfg.ForceNewCluster = hasFlag })
		m.Run()
		time.Sleep(5 * time.Second)
	}
	if !accepts(m, "alone") {
		t.Error("the member was not forced")
	}
}

// The flag has acted, and the cluster has grown again. Then the member is cut off, and loses its leader.
func TestSilenceDoesNotForceAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		m.Reconfigure(force)
		others := []*cluster.Member{c.AddMember(false), c.AddMember(false)}
		c.Partition(m)
		time.Sleep(10 * time.Second)
		expectAskedAgain(t, m)
		kill(others...)
	})
}

// If the flag acted on one of two voters, it would act on both.
func TestFlagOnAllMachinesFromTheStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(2), cluster.Configure(force))
		time.Sleep(time.Second)
		c.Member(1).Kill()
		expectAskedAgain(t, c.Member(0))
	})
}

// The operator sees that the flag was ignored, stops the others, and tries again.
func TestIgnoredFlagActsAtSecondAttempt(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		m := c.Member(0)
		m.Reconfigure(force)
		kill(c.Members()...)
		m.Restart()
		write(t, m, "alone")
	})
}

func TestForcingTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		m.Reconfigure(force)
		for range 2 {
			lost := c.AddMember(false)
			lost.Kill()
			c.Forget(lost)
			m.Restart()
			write(t, m, "alone")
		}
	})
}

// A member with an empty directory and its old flags answers under its old ID, but completes no majority.
func TestForcedBesideEmptiedMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		time.Sleep(time.Second)
		m, emptied := c.Member(0), c.Member(1)
		kill(c.Members()...)
		emptied.Wipe()
		c.Forget(emptied)
		run(t, emptied)
		m.Reconfigure(force)
		m.Restart()
		write(t, m, "alone")
	})
}

// The original would report a call from the copy.
func TestForcedCopyRuns(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		m := c.Follower()
		m.Stop()
		copied := clone(t, c, m, "127.0.9.1")
		copied.Reconfigure(force)
		run(t, copied)
		copied.AwaitReady()
		write(t, copied, "copy")
		expectRival(t, "", c.Leader())
		m.Restart()
		copied.Kill()
		copied.Run()
		time.Sleep(12 * time.Second)
		if !has(t, copied, "before") || has(t, m, "copy") {
			t.Error("the copy is not a cluster of its own with the same data")
		}
		expectRival(t, "", append(c.Members(), copied)...)
	})
}

// Commands with --cluster go to the URLs in the member list, which must not be those of the original.
func TestForcedCopyListsItself(t *testing.T) {
	for _, listen := range []string{"127.0.9.1", "0.0.0.0"} {
		t.Run(listen, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined())
				m := c.Follower()
				m.Stop()
				copied := clone(t, c, m, "127.0.9.1")
				m.Restart()
				for _, hasFlag := range []bool{true, true, false} {
					copied.Reconfigure(func(cfg *config.Config) {
						cfg.ForceNewCluster = hasFlag
						cfg.ListenPeerURLs[0].Host, cfg.ListenClientURLs[0].Host = listen+":2380", listen+":2379"
					})
					copied.Run()
					copied.AwaitReady()
					own := copied.Server().Members()[0]
					want := []string{copied.PeerURL(), copied.ClientURL()}
					if got := slices.Concat(own.PeerURLs, own.ClientURLs); !slices.Equal(got, want) {
						t.Errorf("the copy lists %q, want %q", got, want)
					}
					copied.Kill()
				}
				expectRival(t, "", c.Members()...)
			})
		})
	}
}

// A member is forced while it is cut off. The majority keeps its data, and both sides say that there are two clusters.
func TestForcedBesideMajority(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		m := c.Follower()
		c.Partition(m)
		m.Stop()
		c.Put("acknowledged", "1")
		m.Reconfigure(force)
		m.Restart()
		c.Heal()
		write(t, m, "alone")
		time.Sleep(30 * time.Second)
		for _, one := range c.Members() {
			expectKept(t, one)
			expectRival(t, "was forced", one)
			if has(t, one, "acknowledged") == (one == m) || has(t, one, "alone") != (one == m) {
				t.Errorf("%s has the wrong keys", one.Name)
			}
		}
		m.Stop()
	})
}

// The other members return with empty directories and their old flags. They must not form an empty cluster beside the forced one.
func TestEmptiedMembersMeetForcedOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		survivor, emptied := c.Member(0), c.Members()[1:]
		for _, m := range emptied {
			m.Kill()
			m.Wipe()
			c.Forget(m)
		}
		survivor.Reconfigure(force)
		run(t, emptied...)
		for _, m := range emptied {
			expectEnd(t, c, m, "was emptied")
		}
	})
}

// A member that was left behind joins the forced cluster only when the machine of the third voter has done so, too.
func TestLeftBehindFollowsWithoutMajority(t *testing.T) {
	for name, losesLog := range map[string]bool{"with its data": false, "without its log": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, cluster.Joined())
				c.Put("k", "v")
				time.Sleep(time.Second)
				survivor, returning, emptied := c.Member(0), c.Member(1), c.Member(2)
				returning.Stop()
				emptied.Kill()
				emptied.Wipe()
				if losesLog {
					succeed(t, os.RemoveAll(filepath.Join(returning.DataDir(), "member", "wal")))
				}
				survivor.Reconfigure(force)
				returning.Run()
				time.Sleep(20 * time.Second)
				expectKept(t, returning)
				emptied.Run()
				returning.AwaitReady()
			})
		})
	}
}

// A member that has lost log entries is not forced while another one has them.
func TestMemberWithLostLogIsNotForced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(2))
		m := c.Follower()
		rollBack(t, c, m)
		m.Run()
		time.Sleep(10 * time.Second)
		m.Kill()
		m.Reconfigure(force)
		m.Run()
		if time.Sleep(10 * time.Second); m.Running() {
			t.Error("the member has started")
		}
	})
}

// A copy is forced at another address, and a new machine joins it. This machine looks for the member with the ID of the copy, and must not take the
// original for it.
func TestMemberOfForcedCopyMeetsOriginal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined(), cluster.Members(1))
		original := c.Member(0)
		original.Stop()
		copied, added := clone(t, c, original, "127.0.9.1", "127.0.9.1"), outsider(t, c, "127.0.9.2", "127.0.9.1")
		copied.Reconfigure(force)
		copied.Run()
		run(t, added)
		added.AwaitReady()
		copied.Kill()
		original.Host = copied.Host
		original.Restart()
		time.Sleep(20 * time.Second)
		expectProblem(t, original, "there are two clusters")
	})
}

// The flag names a voter. Two listed machines have no data, but they have not been voters for a long time.
func TestForcedOnlyAfterLossOfVoters(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		replaceSoon(t, c)
		named, former, present := c.Member(0), c.Members()[1:], []*cluster.Member{c.JoinMember(), c.JoinMember()}
		for i, m := range former {
			m.Kill()
			m.Wipe()
			c.WaitFor(5*time.Minute, "a standby to vote", present[i].IsVoter)
		}
		named.Stop()
		c.Put("acknowledged", "1")
		named.Reconfigure(func(cfg *config.Config) { cfg.ForceNewClusterOn = named.Name })
		for _, m := range present {
			m.Kill()
		}
		for _, m := range append(former, named) {
			m.Run()
		}
		time.Sleep(time.Minute)
		for _, m := range present {
			m.Run()
		}
		named.AwaitReady()
		if !has(t, named, "acknowledged") {
			t.Error("the member was forced")
		}
	})
}

// Two members are restored with the same IDs, while the third one still runs with its old log. Neither side gives up its data.
func TestRestoredBesideOldMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		c.Put("saved", "1")
		file := filepath.Join(t.TempDir(), "snapshot")
		c.Leader().Snapshot(file)
		c.Put("later", "1")
		time.Sleep(time.Second)
		old, restored := c.Member(0), c.Members()[1:]
		for _, m := range restored {
			m.Stop()
			restore(t, m, file)
		}
		for _, m := range restored {
			m.Launch()
		}
		for _, m := range restored {
			m.WaitReady()
			if !has(t, m, "saved") || has(t, m, "later") {
				t.Errorf("%s does not have the restored keys", m.Name)
			}
		}
		time.Sleep(5 * time.Second)
		expectProblem(t, restored[0], "there are two clusters")
		old.Stop()
	})
}

// All disks are copied to machines with a list of their own. The original of the first copy is down, so this copy could take its place.
func TestCopiesFormTheirOwnCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		c.Put("before", "1")
		c.WaitApplied()
		hosts := []string{"127.0.9.1", "127.0.9.2", "127.0.9.3"}
		var copies []*cluster.Member
		for i, m := range c.Members() {
			m.Kill()
			copies = append(copies, clone(t, c, m, hosts[i], hosts...))
		}
		c.Member(1).Launch()
		c.Member(2).Restart()
		write(t, c.Member(2), "original")
		run(t, copies[0])
		time.Sleep(10 * time.Second)
		run(t, copies[1:]...)
		for _, m := range copies {
			m.AwaitReady()
		}
		write(t, copies[0], "copy")
		c.Member(0).Restart()
		if !has(t, copies[0], "before") || has(t, copies[0], "original") || has(t, c.Member(0), "copy") {
			t.Error("the copies and the originals are one cluster")
		}
		expectKept(t, append(copies, c.Members()...)...)
	})
}

// The clone of a stopped member starts first, and takes its place. The original must say why it cannot.
func TestCloneStartsFirst(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Joined())
		m := c.Follower()
		m.Stop()
		c.Forget(m)
		copied := clone(t, c, m, "127.0.9.1")
		run(t, copied)
		copied.AwaitReady()
		time.Sleep(15 * time.Second)
		run(t, m)
		expectEnd(t, c, m, "another process runs as member")
	})
}
