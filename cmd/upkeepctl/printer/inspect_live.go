package printer

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Raft prints the raft state of a member and, if it is the leader, how much of the log the other members have.
func (p *Inspect) Raft(r *inspectpb.RaftResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	columns := []column{
		{name: "MEMBER"}, {name: "ROLE"}, {name: "CONNECTED"}, {name: "SENDING"}, {name: "LAST ENTRY", right: true},
		{name: "LAG", right: true}, {name: "CLIENT URLS", elastic: true},
	}
	var rows [][]string
	leads, leader := r.Leader == r.Member.GetMemberId(), "no leader is known"
	for _, peer := range r.Peers {
		row := []string{inspect.MemberText(peer.Id, peer.Name), "follower", yesNo(peer.Connected), "-", "-", "-", strings.Join(peer.ClientUrls, ", ")}
		switch {
		case peer.Id == r.Leader:
			row[1] = "leader"
			leader = "the leader is " + row[0]
		case peer.Id == r.Member.GetMemberId():
			row[1] = r.Role
		case peer.Learner:
			row[1] = "learner"
		}
		if leads {
			row[3], row[4], row[5] = sendingText(peer, r.Leader), fmt.Sprint(peer.Match), fmt.Sprint(r.LastIndex-min(peer.Match, r.LastIndex))
		}
		rows = append(rows, row)
	}
	if err := p.table(columns, rows); err != nil {
		return err
	}
	p.line("%s is in term %d. Its log ends at entry %d. Entries up to %d are committed, and up to %d applied. The store is at revision %d.", inspect.MemberText(r.Member.GetMemberId(),
		r.Member.GetName()), r.Term, r.LastIndex, r.Committed, r.Applied, r.Revisions.GetCurrent())
	p.line("An entry is committed when %d of %d voters have it.", r.Quorum, r.Voters)
	if r.LeaderlessSince > 0 {
		p.line("The member has had no leader for %s, so its state may be that old.", lasted(r.Member.GetTime()-r.LeaderlessSince))
	}
	if !leads {
		p.line("Only the leader knows how far the other members lag; %s.", leader)
	}
	return nil
}

// sendingText describes what the leader is sending to a member.
func sendingText(peer *inspectpb.Peer, leader uint64) string {
	switch {
	case peer.Id == leader:
		return "-"
	case !peer.Active:
		return "no answer"
	}
	switch peer.State {
	case "replicate":
		return "entries"
	case "snapshot":
		return "state transfer"
	}
	return "probe for the last common entry"
}

// Watchers prints the watchers of a member, and by how many revisions each of them lags.
func (p *Inspect) Watchers(r *inspectpb.WatchersResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	columns := []column{
		{name: "CLIENT"}, {name: "STREAM", right: true}, {name: "WATCHER", right: true}, {name: "KEYS", elastic: true},
		{name: "STATE"}, {name: "NEXT REVISION", right: true}, {name: "BEHIND", right: true}, {name: "QUEUED", right: true},
	}
	var rows [][]string
	for _, w := range r.Watchers {
		rows = append(rows, []string{
			cmp.Or(w.Client, "-"), fmt.Sprint(w.Stream), fmt.Sprint(w.Id), inspect.RangeText(w.Key, w.RangeEnd), w.State,
			fmt.Sprint(w.NextRevision), fmt.Sprint(max(0, r.Revisions.GetCurrent()+1-w.NextRevision)), fmt.Sprint(w.Queued),
		})
	}
	if len(rows) > 0 {
		if err := p.table(columns, rows); err != nil {
			return err
		}
	}
	p.line("%s has %s on %s, and is at revision %d.%s", inspect.MemberText(r.Member.GetMemberId(), r.Member.GetName()),
		several(r.Total, "watcher", "watchers"), several(r.Streams, "stream", "streams"), r.Revisions.GetCurrent(), leftOut(int64(len(rows)), r.Total, "that lag most"))
	return nil
}

func several(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// leftOut returns a sentence about the rows that a limit has omitted, or "".
func leftOut(shown, total int64, which string) string {
	if shown >= total {
		return ""
	}
	return fmt.Sprintf(" These are the %d %s; use --limit to see more.", shown, which)
}

// Leases prints the leases with their remaining time.
func (p *Inspect) Leases(r *inspectpb.LeasesResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	columns := []column{
		{name: "LEASE", right: true}, {name: "GRANTED", right: true}, {name: "LEFT", right: true}, {name: "KEYS", right: true},
		{name: "", elastic: true},
	}
	var rows [][]string
	for _, l := range r.Leases {
		left := (time.Duration(l.Remaining) * time.Millisecond).Truncate(100 * time.Millisecond).String()
		if l.Remaining == 0 {
			left = "expired"
		}
		var keys []string
		for _, key := range l.Keys {
			keys = append(keys, inspect.KeyText(key))
		}
		if int64(len(keys)) < l.KeyCount {
			keys = append(keys, "...")
		}
		rows = append(rows, []string{
			fmt.Sprintf("%x", uint64(l.Id)), (time.Duration(l.Granted) * time.Second).String(), left, fmt.Sprint(l.KeyCount), strings.Join(keys, ", "),
		})
	}
	if len(rows) > 0 {
		if err := p.table(columns, rows); err != nil {
			return err
		}
	}
	self := inspect.MemberText(r.Member.GetMemberId(), r.Member.GetName())
	p.line("%s has %s.%s", self, several(r.Total, "lease", "leases"), leftOut(int64(len(rows)), r.Total, "that expire first"))
	switch r.Leader {
	case r.Member.GetMemberId():
		p.line("It is the leader, so LEFT is the actual remaining time.")
	case 0:
		p.line("There is no leader, so no lease expires. LEFT is the time that each lease would have if this member became the leader.")
	default:
		p.line("Only the leader, %s, knows the actual remaining time. LEFT is the time that each lease would have if this member became the leader.",
			inspect.MemberText(r.Leader, r.LeaderName))
	}
	return nil
}
