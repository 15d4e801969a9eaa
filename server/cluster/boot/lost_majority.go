package boot

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
	"github.com/upkeep-kv/upkeep/server/cluster/refusal"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Forcing a new cluster makes one member the only voter. This ends a loss of quorum, but causes a split brain if the
// other members still run. So the member first asks them. This file turns their answers into facts for
// lineage.Facts.Decide, and records the verdict. forced.go then removes the other members in the WAL.
//
// For example, the voters are m1, m2 and m3, and an operator adds --force-new-cluster to m1:
//
//	m1 observes                        fact                verdict
//	m2 answers, and has a leader       Runs                Ignore: the cluster works
//	m2 answers without a leader        Answering is 1      Ignore: m1 and m2 are a quorum
//	m2 was forced before               Successor           Ignore: one new cluster is enough
//	m2 and m3 answer without data      HalfEmpty           Force
//	nobody answers                     Answering is 0      Wait for 2 s, and then Force
//	another process answers as m1      Place is Copy       ForceCopy: this is a copy of the disk of m1
//
// After Force, m1 keeps the addresses of m2 and m3, so that it can report a split brain if they return. After
// ForceCopy, it must not call them, because their cluster has to continue undisturbed. See preflight.ancestry.

// MayForce reports whether --force-new-cluster acts at this start. It may first wait for the other members.
func MayForce(ctx context.Context, o Options, listen Listen) (may bool, err error) {
	err = runPreflight(o, listen, false, func(r *preflight) error {
		if r.record.Damaged {
			r.logger.Warn("the record of the last start is damaged, so --force-new-cluster does not count as new",
				zap.String("file", filepath.Join(r.dir.Snap, datadir.Lineage)))
		}
		may, err = r.decideForcing(ctx, r.record.Flag(), "--force-new-cluster")
		return err
	})
	return may, err
}

// ForgetFlag records that this start lacks --force-new-cluster, so that the flag counts as new at the next one. This
// must work even if the member never gets to open its log.
func ForgetFlag(o Options) error {
	b := New(o)
	defer b.Close()
	record, _ := lineage.Read(b.Disk.Files(), b.dir.Snap) // the start reports an error
	if !record.Forced {
		return nil
	}
	if err := b.Lock(); err != nil {
		return err
	}
	record, err := lineage.Read(b.Disk.Files(), b.dir.Snap) // the last owner of the lock may have changed it
	if err == nil {
		record.Forced = false
		_ = record.Write(b.Disk.Files(), b.dir.Snap) // a member must start on a full disk
	}
	return err
}

// MajorityIsLost is MayForce for --force-new-cluster-on.
func MajorityIsLost(ctx context.Context, o Options, listen Listen) (lost bool, err error) {
	if started, err := NewDir(o.Config).Started(); err != nil || !started {
		return false, err
	}
	err = runPreflight(o, listen, false, func(r *preflight) error {
		lost, err = r.decideForcing(ctx, lineage.SharedFlag, "--force-new-cluster-on")
		return err
	})
	return lost, err
}

// decideForcing asks the other machines until there is a verdict. name is that of the flag.
func (r *preflight) decideForcing(ctx context.Context, flag lineage.Flag, name string) (bool, error) {
	next := r.record
	for began, waits := time.Now(), false; ; waits = true {
		waited := time.Since(began) // the last round of questions must begin after Facts.MaxWait
		replies := r.askAllKnown(ctx)
		facts := r.factsFrom(replies, flag, waited)
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		verdict, reason := facts.Decide()
		switch {
		case verdict == lineage.Ignore:
			r.logger.Warn("ignoring "+name+", because it is not needed or could lose writes; remove the flag. To "+
				"force this member anyway, stop the others, "+lineage.AskAgain, zap.String("reason", reason))
			// Record the flag at once. The start stores the record, too, but may first wait for a long time.
			next.Forced, next.Pending = flag != lineage.SharedFlag, flag.IsRequest()
			next.Preset, next.ForcedIn = flag == lineage.PresetFlag, r.dir.Absolute()
			_ = next.Write(r.disk.Files(), r.dir.Snap) // a member must start on a full disk
			return false, nil
		case verdict != lineage.Wait:
			r.logger.Warn(name+" takes effect", zap.String("reason", reason))
			// If this start is interrupted, the flag counts as new at the next one, which completes the change.
			next.Forced, next.Ancestry = false, r.ancestry(verdict, facts.Place, replies)
			return true, next.Write(r.disk.Files(), r.dir.Snap)
		case !waits:
			r.logger.Warn("waiting before "+name+" takes effect", zap.String("reason", reason),
				zap.Duration("at-most", facts.MaxWait()))
		}
		if err := routine.Sleep(ctx, max(askInterval, waited/20)); err != nil {
			return false, err
		}
	}
}

// peersFromFlags returns the URLs of the others in --initial-cluster, if the data directory has no member list with
// this member. The flag is then all that the member knows about its cluster.
func (r *preflight) peersFromFlags() (urls []string) {
	for _, m := range r.cfg.InitialCluster {
		if !r.cfg.Joins() && m.Name != r.cfg.Name && !r.isListed() {
			urls = append(urls, m.PeerURLs...)
		}
	}
	return urls
}

// askAllKnown is like askAround, but also asks the members of forced clusters that this member has met, those in
// --initial-cluster, and those that the answers list. This member may have missed their addition, and the calls of
// members that run etcd do not reveal their addresses.
func (r *preflight) askAllKnown(ctx context.Context) []reply {
	more := slices.Concat(r.record.Successors.URLs(), r.peersFromFlags())
	replies, asked := r.askAround(ctx, more...), len(more)
	for _, a := range replies {
		for _, m := range a.Members {
			if r.isSameCluster(a) && m.ID != r.id && !hasMember(r.members, m.ID) {
				more = append(more, m.PeerURLs...)
			}
		}
	}
	if len(more) > asked {
		return r.askAround(ctx, more...)
	}
	return replies
}

// isListed reports whether this member is in its own member list. A new member with a part of the log is not.
func (r *preflight) isListed() bool { return hasMember(r.members, r.id) }

// factsFrom summarizes one round of answers. It counts the voters twice, with and without the membership changes at
// the end of the WAL, because the member cannot know whether those were committed.
func (r *preflight) factsFrom(replies []reply, flag lineage.Flag, waited time.Duration) lineage.Facts {
	c, pending := r.count(replies, r.members), r.count(replies, r.pending)
	f := lineage.Facts{
		Flag: flag, Place: r.place(replies), Waited: waited, LostLog: r.lostLog,
		Unheard:   !r.isListed() && waited < r.network.remoteCallDelay(),
		HalfEmpty: c.isLost() && pending.isLost(),
		Needed:    c.needsThis() && pending.needsThis(),
		WasHeld:   len(r.record.Successors) > 0,
	}
	if pending.voters > c.voters { // the member will need the larger majority once it has applied its log
		c = pending
	}
	f.Voters, f.Votes, f.Answering = c.voters, c.present > c.others, c.others
	for _, a := range replies {
		survivor, _ := joining.SurvivorOf(a.From, r.record.Lineage)
		if joining.Succeeds(a.JoiningAnswer, r.clusterID, r.record.Lineage) && !slices.Contains(r.removed, survivor) {
			f.Successor = a.url
		}
		if !r.isSameCluster(a) || r.hasShortLog(a) {
			continue
		}
		theirs := r.count(replies, membersIn(a))
		if refusal.Of(a.JoiningAnswer) == refusal.Removed || theirs.voters > 0 && !theirs.isLost() {
			f.HalfEmpty = false // this member has missed a change of the voters
		}
		switch {
		case a.From.HasLeader:
			f.Runs = fmt.Sprintf("member %s at %s has a leader", identity.Hex(a.From.MemberId), a.url)
		case 2*theirs.others > theirs.voters:
			f.Runs = fmt.Sprintf("%d of the %d voters that %s knows are running", theirs.others, theirs.voters, a.url)
		}
	}
	return f
}

// place determines whether the data directory runs where its member belongs, or was moved or copied. The best evidence
// is a question to the member's own address, which either this process or another one answers. Without an answer, the
// flags and the path of the directory decide.
func (r *preflight) place(replies []reply) lineage.Place {
	list, _ := r.cfg.Machines() // none if the list cannot be read
	sharesList := overlap(list, r.record.Join)
	isAtHome := func(a reply) bool { return a.From.Run == r.run && (a.expected.ID == r.id || a.inList && sharesList) }
	switch {
	case slices.ContainsFunc(replies, isAtHome):
		return lineage.AtHome
	case slices.ContainsFunc(replies, r.isDuplicate):
		return lineage.Copy
	case !r.isListed() || identity.Match(r.listedURLs(), r.cfg.PeerURLs()) || r.cfg.IsAlias(r.listedURLs()):
		return lineage.AtHome
	case r.record.ForcedIn != "" && r.record.ForcedIn != r.dir.Absolute():
		return lineage.Copy
	case sharesList || r.cfg.Joins() && len(r.record.Join) == 0:
		return lineage.Nearby
	}
	return lineage.Away
}

// Absolute returns the absolute path of the data directory, or "" if it is unknown.
func (d Dir) Absolute() string {
	path, _ := filepath.Abs(d.Root)
	return path
}

// listedURLs returns the peer URLs of this member in its member list.
func (r *preflight) listedURLs() []string {
	if i := slices.IndexFunc(r.members, func(m membership.Member) bool { return m.ID == r.id }); i >= 0 {
		return r.members[i].PeerURLs
	}
	return nil
}

// ancestry returns the record that a forced member keeps of the cluster that it leaves: its lineage and its addresses.
func (r *preflight) ancestry(verdict lineage.Verdict, place lineage.Place, replies []reply) lineage.Ancestry {
	p := r.record.Leave(cmp.Or(r.record.Lineage, r.clusterID), r.id)
	others := r.peersFromFlags()
	for _, m := range slices.Concat(r.members, r.pending) {
		if m.ID != r.id {
			others = append(others, m.PeerURLs...)
		}
	}
	if len(others) > 0 {
		p.Former, p.Home = lineage.Remember(p.Former, others...), r.listedURLs()
		if place == lineage.AtHome {
			p.Home = lineage.Remember(p.Home, r.cfg.PeerURLs()...)
		}
	}
	// A copy would call the original cluster only if it has --join, or the peer URLs of the original member. Any other
	// copy gets no NeverCall, because it may be the real member, forced on spare ports before it returns to its own.
	if verdict == lineage.ForceCopy && (r.cfg.Joins() || overlap(p.Home, r.cfg.PeerURLs())) {
		p.NeverCall = slices.Concat(p.Former, r.listedURLs())
		for _, machine := range r.record.Join {
			p.NeverCall = append(p.NeverCall, r.cfg.PeerScheme()+"://"+machine)
		}
		p.Host = ""
		for _, a := range replies {
			p.Host = cmp.Or(p.Host, a.YourHost)
		}
	}
	return p
}
