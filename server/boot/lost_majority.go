package boot

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/member"
)

// lossPatience is how long MajorityIsLost waits for machines that do not answer. They may be starting at the same time.
const lossPatience = 30 * time.Second

// MayForce decides whether --force-new-cluster applies. It does not while the cluster of this member is running. If the flag was only left in
// the settings of a member, this member can start as usual. On a copy of the member, MayForce returns an error instead, because the copy would
// take the place of the original.
func MayForce(ctx context.Context, o Options, listen Listen) (may bool, err error) {
	err = whileResting(o, listen, false, func(r *resting) error {
		// A new member with a part of the log may know only former members, or none. The current ones call it, and are then asked, too.
		if !slices.ContainsFunc(r.members, func(m member.Member) bool { return m.ID == r.id }) {
			if err := routine.Sleep(ctx, r.Config.ElectionTimeout+callTimeout); err != nil {
				return err
			}
		}
		replies := r.askAround(ctx)
		runs := r.count(replies, r.members).runs
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case runs == "":
			may = true
		case !r.isAtHome(replies):
			return fmt.Errorf("--force-new-cluster is refused, because the cluster of --data-dir %q is running: %s. Stop its members first. To get "+
				"a second cluster with the same data, use `upkeepctl snapshot save` and `upkeepctl snapshot restore`", r.dir.Root, runs)
		default:
			r.Logger.Warn("ignoring --force-new-cluster, because it could lose writes; remove the flag", zap.String("reason", runs))
			next := r.record
			next.Forced = true // the member may wait for long before it starts, and stores its record
			return next.Write(r.Disk.Files(), r.dir.Snap)
		}
		return nil
	})
	return may, err
}

// MajorityIsLost reports whether at least half of the voters have lost their data. It decides whether
// --force-new-cluster-on applies. The flag is shared by all machines, so it may stay or come back by mistake, and must then do no harm.
func MajorityIsLost(ctx context.Context, o Options, listen Listen) (lost bool, err error) {
	if started, err := NewDir(o.Config).Started(); err != nil || !started {
		return false, err
	}
	err = whileResting(o, listen, false, func(r *resting) error {
		for end := time.Now().Add(lossPatience); ; {
			replies := r.askAround(ctx)
			c := r.count(replies, r.members)
			if lost = c.runs == "" && c.isLost() && r.othersAgree(replies); lost {
				return nil
			}
			if c.runs != "" || 2*c.present > c.voters || time.Now().After(end) {
				r.Logger.Warn("ignoring --force-new-cluster-on: it applies only if at least half of the voters run without data",
					zap.Int("voters", c.voters), zap.Int("without-data", c.lost))
				return nil
			}
			if err := routine.Sleep(ctx, askInterval); err != nil {
				return err
			}
		}
	})
	return lost, err
}

// othersAgree reports whether the majority is also lost according to the other member lists that can be found. This member may have missed a
// change of the voters.
func (r *resting) othersAgree(replies []reply) bool {
	for _, a := range replies {
		var members []member.Member
		for _, m := range a.Members {
			members = append(members, member.Member{ID: m.ID, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner})
		}
		isOutdated := a.Refusal == member.ErrIDRemoved.Error() || len(members) > 0 && !r.count(replies, members).isLost()
		if isOutdated && r.isFellow(a) {
			return false
		}
	}
	return r.count(replies, r.pending).isLost()
}

// census describes the voters in a member list.
type census struct {
	voters  int
	present int    // they have answered under their IDs; this member is one of them if it votes
	lost    int    // a machine that has lost its data has answered at their address
	runs    string // the evidence that the cluster runs without this member, or has a better member to continue with
}

func (c census) isLost() bool { return c.lost > 0 && 2*c.lost >= c.voters }

func (r *resting) count(replies []reply, members []member.Member) (c census) {
	others := 0
	for _, m := range members {
		if m.IsLearner {
			continue
		}
		c.voters++
		isPresent := func(a reply) bool { return r.isFellow(a) && a.From.MemberId == m.ID }
		isLost := func(a reply) bool {
			return slices.Contains(m.PeerURLs, a.url) && a.From.MemberId == 0 && (a.From.ClusterId == 0 || r.isFellow(a))
		}
		switch {
		case slices.ContainsFunc(replies, isPresent):
			c.present++
			others++
		case m.ID == r.id:
			c.present++
		case slices.ContainsFunc(replies, isLost):
			c.lost++
		}
	}
	if 2*others > c.voters {
		c.runs = fmt.Sprintf("%d of its %d voters answer", others, c.voters)
	}
	if r.lostLog && others > 0 {
		c.runs = "this member has lost log entries, and another voter with its log answers"
	}
	if i := slices.IndexFunc(replies, func(a reply) bool { return r.isFellow(a) && a.From.HasLeader }); i >= 0 {
		c.runs = fmt.Sprintf("member %s at %s has a leader", identity.Hex(replies[i].From.MemberId), replies[i].url)
	}
	if len(members) == 1 && members[0].ID == r.id {
		c.runs = "" // there is nobody to leave behind, and the copy of a sole member is a cluster of its own anyway
	}
	return c
}

// isAtHome reports whether this process has the address of its member.
func (r *resting) isAtHome(replies []reply) bool {
	if slices.ContainsFunc(replies, r.isDuplicate) {
		return false
	}
	for _, m := range r.members {
		if m.ID == r.id && !identity.Match(m.PeerURLs, r.Config.PeerURLs()) {
			return slices.ContainsFunc(replies, func(a reply) bool { return a.expected.ID == r.id && a.From.Run == r.run })
		}
	}
	return true
}
