package maintenance

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/stall"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// stuckStory has a member that can only return without its database.
type stuckStory struct {
	t              *testing.T
	c              *cluster.Cluster
	leader, second *cluster.Member
	stuck          *cluster.Member
	id             uint64
}

// The stuck member has a file of oldMiB. That must hold the reserve of three members, and a file with one value.
const oldMiB = 58

var starts = map[string][]cluster.Option{"static": nil, "join": {cluster.Joined()}}

// startStuck returns once a member has a full disk, and is behind the others. Their files are too large for it, because
// of their history.
func startStuck(t *testing.T, options ...cluster.Option) *stuckStory {
	c := cluster.Start(t, append(options, withoutRecovery(), cluster.Configure(func(c *config.Config) {
		c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = 6, 2, -1
	}))...)
	s := &stuckStory{t: t, c: c, leader: c.Member(0), second: c.Member(1), stuck: c.Member(2)}
	c.MoveLeader(s.leader)
	s.id = s.stuck.Server().ID()
	s.put("first")
	if err := writeMebibytes(t, s.leader, oldMiB, 100*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	c.WaitApplied()
	s.stuck.Stop()
	for range 20 {
		s.put("last")
		time.Sleep(200 * time.Millisecond)
	}
	s.stuck.SizeDisk(s.stuck.DiskUsed() + 1<<20)
	s.stuck.Run()
	s.awaitProblem(s.stuck.Name + " cannot catch up.*upkeepctl compaction ")
	s.stuck.SizeDisk(s.stuck.DiskUsed() + 1<<20) // the start has freed a part of the WAL
	return s
}

func pauseMaintenance(t *testing.T, through *cluster.Member) (resume func()) {
	t.Helper()
	if _, err := through.UpkeepClient().Pause(t.Context(), &upkeeppb.PauseRequest{}); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if _, err := through.UpkeepClient().Resume(t.Context(), &upkeeppb.ResumeRequest{}); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *stuckStory) put(key string) {
	s.t.Helper()
	if _, err := s.leader.Client().Put(s.t.Context(), key, ""); err != nil {
		s.t.Fatal(err)
	}
}

// compact is all that the operator does.
func (s *stuckStory) compact() {
	s.t.Helper()
	if _, err := s.leader.Client().Compact(s.t.Context(), s.leader.Server().Revision()); err != nil {
		s.t.Fatal(err)
	}
}

// awaitProblem waits until the status has exactly one problem about the stuck member, which matches a pattern.
func (s *stuckStory) awaitProblem(pattern string) {
	s.t.Helper()
	var about []string
	for range 300 {
		time.Sleep(time.Second)
		status, err := s.leader.UpkeepClient().Status(s.t.Context(), &upkeeppb.StatusRequest{})
		if err != nil {
			s.t.Fatal(err)
		}
		about = about[:0]
		for _, problem := range status.Problems {
			if strings.Contains(problem, s.stuck.Name) {
				about = append(about, problem)
			}
		}
		if len(about) == 1 && regexp.MustCompile(pattern).MatchString(about[0]) {
			return
		}
	}
	s.t.Fatalf("the problems are %q, want %q", about, pattern)
}

func (s *stuckStory) givenUp() string { return s.stuck.DatabaseFile() + ".given-up" }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (s *stuckStory) isBack() bool {
	server := s.stuck.Server()
	return server != nil && routine.Closed(server.Ready()) && server.Figures().FullDisk == nil
}

// checkReturn waits for the member, and checks its ID and its keys.
func (s *stuckStory) checkReturn() {
	s.t.Helper()
	s.c.WaitFor(10*time.Minute, "the return of the member", s.isBack)
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	resp, err := s.stuck.Client().Get(ctx, "", clientv3.WithFromKey(), clientv3.WithCountOnly())
	if err != nil || resp.Count != 3 || resp.Header.MemberId != s.id {
		s.t.Fatalf("the member had the ID %x and 3 keys, and answers %v, %v", s.id, resp, err)
	}
	if _, err := s.stuck.Client().Put(ctx, "last", ""); err != nil {
		s.t.Fatal(err)
	}
	if exists(s.givenUp()) {
		s.t.Error("the file that was given up is still there")
	}
	s.c.CheckHashes()
}

// After a compaction, the others are defragmented, and the member returns without any further command.
func TestStuckMemberReturns(t *testing.T) {
	for name, options := range starts {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := startStuck(t, options...)
				s.holdTransfer()
				s.c.NarrowLink(s.stuck, 0)
				s.checkReturn()
			})
		})
	}
}

// The power fails at each sync of the return, one after the other. Each takes a new cluster, so the gate tries only
// three: at the rename, at the copy, and in the WAL.
func TestReturnSurvivesPowerCuts(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	for name, options := range starts {
		t.Run(name, func(t *testing.T) {
			for n, done := 0, false; !done && !t.Failed(); n++ {
				if inGate := []int{0, 2, 9}; !longrun.Asked(t) && !slices.Contains(inGate, n) {
					done = n > slices.Max(inGate)
					continue
				}
				virtual.Test(t, func(t *testing.T) {
					done = !startStuck(t, append(options, cluster.LosePages())...).cutPowerAt(n)
				})
				if done && n < 9 {
					t.Errorf("the return has only %d syncs", n)
				}
			}
		})
	}
}

// cutPowerAt lets the member return, and cuts the power at a sync while it has the file that it has given up.
// It reports whether there were that many.
func (s *stuckStory) cutPowerAt(n int) bool {
	left := n
	failed := s.stuck.CutPowerAt(uint64(n), func(path string) bool {
		if !exists(s.givenUp()) {
			return false
		}
		if left--; left == -1 {
			s.t.Logf("the power fails at sync %d, of %s", n, path)
		}
		return left == -1
	})
	s.compact()
	s.c.WaitFor(10*time.Minute, "the power cut", func() bool { return routine.Closed(failed) || s.isBack() })
	wasCut := routine.Closed(failed)
	s.stuck.Kill()
	s.stuck.Run()
	s.checkReturn()
	return wasCut
}

// holdTransfer lets the member give up its database, and returns while the copy arrives slowly.
func (s *stuckStory) holdTransfer() {
	s.t.Helper()
	s.stuck.SlowDisk(time.Second) // so that the loop below sees the rename before the copy begins
	s.compact()
	for end := time.Now().Add(5 * time.Minute); !exists(s.givenUp()); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatal("the member has not given up its database")
		}
	}
	s.c.NarrowLink(s.stuck, 50_000)
	s.stuck.SlowDisk(0)
	s.awaitProblem(s.stuck.Name + " is returning")
	s.c.Wait("the empty file", func() bool {
		info, err := os.Stat(s.givenUp())
		return err == nil && info.Size() == 0
	})
}

// Another program takes the space during the copy. The member says so, waits for any time, and returns soon after.
func TestReturnWaitsForSpace(t *testing.T) {
	longrun.Only(t)
	for _, wait := range []time.Duration{0, 9 * time.Minute} {
		t.Run(fmt.Sprint(wait), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := startStuck(t)
				s.holdTransfer()
				s.stuck.FillDisk()
				s.c.NarrowLink(s.stuck, 0)
				began := time.Now()
				s.awaitProblem("has given up its own.*free [0-9.]+ .iB there")
				time.Sleep(wait)
				s.stuck.EmptyDisk()
				s.checkReturn()
				if took := time.Since(began) - wait; took > time.Minute {
					t.Errorf("the return has taken %v", took)
				}
			})
		})
	}
}

// The cluster needs the vote of the member, because the leader is lost during the copy.
func TestReturnNeedsOnlyOneSource(t *testing.T) {
	for name, options := range starts {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := startStuck(t, options...)
				s.holdTransfer()
				s.stuck.Kill()
				s.leader.Kill()
				s.c.NarrowLink(s.stuck, 0)
				s.stuck.Run()
				s.checkReturn()
			})
		})
	}
}

// A member that finds no other one at its start keeps the content of its file, and a forced start uses it.
func TestGivenUpDatabaseCanBeTakenBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		for _, m := range s.c.Members() {
			m.Kill()
		}
		if err := os.Rename(s.stuck.DatabaseFile(), s.givenUp()); err != nil {
			t.Fatal(err)
		}
		s.stuck.SizeDisk(0)
		s.stuck.Run()
		time.Sleep(time.Hour)
		if err := s.stuck.Ended(); err != nil {
			t.Fatal(err)
		}
		s.stuck.Kill()
		s.stuck.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
		s.stuck.Restart()
		if resp, err := s.stuck.Client().Get(t.Context(), "first"); err != nil || resp.Count != 1 {
			t.Errorf("the key is %v, %v", resp, err)
		}
	})
}

// shrinkOthers makes the files of the others small, while the stuck member cannot see it.
func (s *stuckStory) shrinkOthers() {
	s.t.Helper()
	s.stuck.Kill()
	s.compact()
	time.Sleep(10 * time.Second)
	for _, m := range []*cluster.Member{s.leader, s.second} {
		if _, err := m.Client().Defragment(s.t.Context(), m.ClientURL()); err != nil {
			s.t.Fatal(err)
		}
	}
}

// checkKept checks that the member keeps its database.
func (s *stuckStory) checkKept() {
	s.t.Helper()
	time.Sleep(5 * time.Minute)
	if info, err := os.Stat(s.stuck.DatabaseFile()); err != nil || info.Size() < oldMiB<<20 {
		s.t.Fatalf("the member has given up its database: %v", err)
	}
}

func TestStuckMemberKeepsItsDatabaseWithoutAQuorumOfOthers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		s.shrinkOthers()
		s.second.Stop()
		s.stuck.Run()
		s.checkKept()
		if d := s.stuck.Server().Figures().FullDisk; !strings.Contains(d.GetKeepsBecause(), "no quorum") {
			t.Errorf("the member does not say why: %v", d)
		}
		s.second.Launch()
		s.checkReturn()
	})
}

func (s *stuckStory) makeOthersDiffer() {
	s.t.Helper()
	pauseMaintenance(s.t, s.leader) // or the leader's own comparison would raise an alarm first
	s.put("precious")
	time.Sleep(time.Second) // until it is in the file
	// Without its checksums, the member does not notice.
	s.second.Kill()
	_ = os.Remove(filepath.Join(filepath.Dir(s.second.DatabaseFile()), "index.checkpoint")) // there may be none
	s.second.DamageValue("precious")
	s.second.Launch()
}

func TestStuckMemberKeepsItsDatabaseIfTheOthersDiffer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		s.shrinkOthers()
		s.makeOthersDiffer()
		s.stuck.Run()
		s.awaitProblem("It keeps its database, because the histories of the others differ")
		s.checkKept()
		s.stuck.Kill() // so that the checks at the end do not wait for it
	})
}

// Much may happen between the rename and the next start. The content stays until another member can replace it.
func TestGivenUpDatabaseStaysWhileTheOthersDiffer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		s.shrinkOthers()
		if err := os.Rename(s.stuck.DatabaseFile(), s.givenUp()); err != nil {
			t.Fatal(err)
		}
		s.makeOthersDiffer()
		s.stuck.Run()
		time.Sleep(time.Minute)
		if info, err := os.Stat(s.givenUp()); err != nil || info.Size() < oldMiB<<20 {
			t.Errorf("the content is gone, although no member can give a copy: %v", err)
		}
		s.stuck.Kill()
		if err := os.Rename(s.givenUp(), s.stuck.DatabaseFile()); err != nil { // for the checks at the end
			t.Fatal(err)
		}
	})
}

// The others are lost for good when the WAL has recorded the copy, which is not in place yet.
func TestForcedStartUsesTheRecordedCopy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t, cluster.LosePages())
		db, received := s.stuck.DatabaseFile(), ""
		failed := s.stuck.CutPowerAt(0, func(string) bool {
			if found, _ := filepath.Glob(filepath.Join(filepath.Dir(db), "*.snap.db")); len(found) > 0 {
				received = found[0]
			}
			return exists(s.givenUp()) && exists(db)
		})
		s.compact()
		s.c.WaitFor(10*time.Minute, "the power cut", func() bool { return routine.Closed(failed) })
		for _, m := range s.c.Members() {
			m.Kill()
		}
		if !exists(received) { // the last rename may have survived
			if err := os.Rename(db, received); err != nil {
				t.Fatal(err)
			}
		}
		s.stuck.SizeDisk(0)
		s.stuck.Reconfigure(func(c *config.Config) { c.ForceNewCluster = true })
		s.stuck.Restart()
		if resp, err := s.stuck.Client().Get(t.Context(), "last"); err != nil || resp.Count != 1 {
			t.Errorf("the key is %v, %v", resp, err)
		}
	})
}

// startKeepingUp returns a story whose member has a file of oldMiB and the whole log, and is not stuck yet.
func startKeepingUp(t *testing.T) *stuckStory {
	c := cluster.Start(t, withoutRecovery())
	s := &stuckStory{t: t, c: c, leader: c.Member(0), second: c.Member(1), stuck: c.Member(2)}
	c.MoveLeader(s.leader)
	s.id = s.stuck.Server().ID()
	s.stuck.Stop()
	s.stuck.Run() // so that it starts again by itself
	c.WaitFor(time.Minute, "the start", s.isBack)
	s.put("first")
	if err := writeMebibytes(t, s.leader, oldMiB, 100*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // until it is in the file
	return s
}

// The files of the others fit beside the member's own, but its next commit does not. It has the whole log, so the
// leader sends it no state.
func TestMemberReturnsFromACommitThatDoesNotFit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startKeepingUp(t)
		s.stuck.Stall(stall.Commit, time.Hour)
		if err := writeMebibytes(t, s.leader, 40, 10*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		s.put("last")
		s.stuck.SizeDisk(s.stuck.DiskUsed() + 12<<20)
		s.stuck.EndStalls()
		s.awaitProblem("cannot commit.*upkeepctl compaction ")
		s.compact()
		s.checkReturn()
	})
}

// The disk is so full that the WAL stalls. The member has applied all that it has stored, and no commit waits.
func TestMemberReturnsFromAStalledWAL(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startKeepingUp(t)
		s.stuck.SizeDisk(s.stuck.DiskUsed())
		if err := writeMebibytes(t, s.leader, 8, 0); err != nil {
			t.Fatal(err)
		}
		s.put("last")
		s.awaitProblem("cannot write to its log.*upkeepctl compaction ")
		s.compact()
		s.checkReturn()
	})
}

// A member that is stuck never applies the entry that would open its task, so a defragmentation must not wait for it.
func TestStuckMemberDefragmentsWithoutATask(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, withoutRecovery())
		stuck := c.Follower()
		stuck.FillDisk()
		if err := writeMebibytes(t, c.Leader(), 8, 2*time.Second); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := stuck.Client().Defragment(ctx, stuck.ClientURL()); err == nil || ctx.Err() != nil {
			t.Errorf("the disk has no room for a copy, but the result is %v", err)
		}
		stuck.EmptyDisk()
		c.WaitApplied()
	})
}

// The space of a database stays in use while a copy shares its blocks. The member waits until the copy is removed.
func TestReturnWaitsForACopyThatSharesBlocks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		if err := s.stuck.CopySharingBlocks(); err != nil {
			t.Fatal(err)
		}
		s.stuck.SizeDisk(s.stuck.DiskUsed())
		s.compact()
		s.awaitProblem("has given up its own.*free [0-9.]+ .iB there")
		s.stuck.RemoveCopy()
		s.checkReturn()
	})
}

// A member that is removed during its return gets advice only about files that it has.
func TestMemberIsRemovedDuringItsReturn(t *testing.T) {
	for _, isEmptied := range []bool{false, true} {
		t.Run(fmt.Sprint("emptied=", isEmptied), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := startStuck(t)
				want := "snapshot restore " + s.givenUp()
				if isEmptied {
					want = ""
					s.holdTransfer()
					s.stuck.Kill()
					s.c.NarrowLink(s.stuck, 0)
				} else {
					s.stuck.Kill()
					if err := os.Rename(s.stuck.DatabaseFile(), s.givenUp()); err != nil {
						t.Fatal(err)
					}
				}
				if _, err := s.leader.Client().MemberRemove(t.Context(), s.id); err != nil {
					t.Fatal(err)
				}
				s.stuck.Run()
				s.c.Wait("the end of the member", func() bool { return s.stuck.Ended() != nil })
				text := s.stuck.Ended().Error()
				advice := regexp.MustCompile(`snapshot restore \S+`).FindString(text)
				if !strings.Contains(text, "was removed from its cluster") || advice != want {
					t.Errorf("the advice is not %q: %s", want, text)
				}
				s.stuck.Wipe() // the checks at the end need a database, or no directory
			})
		})
	}
}

// With --join, a member that is removed during its return joins anew.
func TestJoinedMemberIsRemovedDuringItsReturn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t, cluster.Joined())
		s.holdTransfer()
		s.stuck.Kill()
		s.c.NarrowLink(s.stuck, 0)
		if _, err := s.leader.Client().MemberRemove(t.Context(), s.id); err != nil {
			t.Fatal(err)
		}
		s.stuck.SizeDisk(0)
		s.stuck.Run()
		s.c.WaitFor(10*time.Minute, "the new member", s.isBack)
		s.id = s.stuck.Server().ID()
		s.checkReturn()
	})
}

// The copy takes most of the disk, so the state of the leader does not fit beside it either. The leader must learn that
// the member no longer needs that state, or the member would give up one copy after the other.
func TestMemberReturnsWithACopyThatTakesMostOfItsDisk(t *testing.T) {
	longrun.Only(t)
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		const moreMiB = 16
		if err := writeMebibytes(t, s.leader, moreMiB, 100*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		s.stuck.SizeDisk(s.stuck.DiskUsed() + (moreMiB+55)<<20)           // with the reserve of three members
		s.c.WaitFor(90*time.Second, "the return of the member", s.isBack) // a longer loop of copies is slow
		s.checkReturn()
	})
}
