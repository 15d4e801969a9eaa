package explore

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/diagnosis"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// moment is a request of a run without faults, and its circumstances.
type moment struct {
	name faults.Moment
	diagnosis.Request
	before, after diagnosis.Request
	// watchers are the subjects of the open watchers that see its changes.
	watchers []string
	// registrations are those of the keys with a lease, apart from locks.
	registrations []string
	leased        bool // a key has a lease
	expiring      bool // these leases, or that of its put, expire anyway, and so are probably not renewed
	beginsJob     bool // it is the first request for maintenance in a test that lists or lowers alarms
	likeEtcd      bool
}

// mostTargets limits the watchers and the leased keys that are examined for each request.
const mostTargets = 100

// momentsOf returns the requests of a test that a schedule can name.
func (b *baseline) momentsOf(t diagnosis.Test) (moments []moment) {
	watchers, leased := map[int64]diagnosis.Keys{}, diagnosis.Leased{}
	counts, wild := map[faults.Moment]int{}, b.wildNames(t)
	hasJob := slices.ContainsFunc(t, func(f diagnosis.Fact) bool { return f.Op == "alarm" || f.Op == "disarm" })
	var changes diagnosis.Test // of the request whose answer comes next
	early, expired := listsOfWatchers(t), expiredLeases(t)
	for i, f := range t {
		if w, begins := early[i]; begins && len(watchers) < mostTargets {
			watchers[w.Watcher] = w.Keys
		}
		switch {
		case f.Client == faults.SparedClient:
		case f.Kind == diagnosis.Watch && len(watchers) < mostTargets:
			watchers[f.Watcher] = f.Keys
		case f.Kind == diagnosis.WatchEnd:
			delete(watchers, f.Watcher)
		case f.Kind == diagnosis.Written, f.Kind == diagnosis.Deleted, f.Kind == diagnosis.Expired:
			changes = append(changes, f)
		case f.Number > 0:
			m := moment{name: b.nameOf(f), Request: f.Request, likeEtcd: t[0].LikeEtcd, leased: len(leased) > 0}
			for name := range wild {
				if name != m.name && name.Matches(f.Op, faults.EscapeKey(f.Key)) {
					counts[name]++
				}
			}
			counts[m.name]++
			m.name.Nth = counts[m.name]
			if hasJob && slices.Contains([]string{"alarm", "compact", "defragment", "disarm"}, f.Op) {
				m.beginsJob, hasJob = true, false
			}
			m.expiring = true
			for _, put := range leased {
				m.expiring = m.expiring && expired[put.Lease]
			}
			if f.Op == "put" && f.Lease != 0 {
				m.expiring = expired[f.Lease]
			}
			b.aim(&m, changes, slices.Collect(maps.Values(watchers)), leased)
			for _, change := range append(changes, f) {
				if change.Kind != diagnosis.Written || len(leased) < mostTargets {
					leased.Follow(change)
				}
			}
			if n := len(moments); n > 0 {
				m.before, moments[n-1].after = moments[n-1].Request, m.Request
			}
			moments, changes = append(moments, m), nil
		}
	}
	return moments
}

// expiredLeases returns the leases that expire in a test.
func expiredLeases(t diagnosis.Test) map[int64]bool {
	leases := map[int64]bool{}
	for _, f := range t {
		if f.Kind == diagnosis.Expired {
			leases[f.Lease] = true
		}
	}
	return leases
}

// listsOfWatchers maps the index of a list to the watcher of the same range that follows it. Many clients start this
// watcher in the background, and so chance decides whether the next write comes first. A fault waits for the watcher.
func listsOfWatchers(t diagnosis.Test) map[int]diagnosis.Fact {
	watchers, lists := map[int]diagnosis.Fact{}, map[string]int{}
	for i, f := range t {
		if len(f.End) == 0 || f.Client == faults.SparedClient {
			continue
		}
		if list, found := lists[f.Keys.Text()]; found && f.Kind == diagnosis.Watch {
			watchers[list] = f
		} else if f.Op == "get" {
			lists[f.Keys.Text()] = i
		}
	}
	return watchers
}

// longestName limits the key in the name of a moment, which has to fit into a command line.
const longestName = 120

// nameOf returns the name of a call, without its count.
func (b *baseline) nameOf(f diagnosis.Fact) faults.Moment {
	key := b.pattern(faults.EscapeKey(f.Key[:min(len(f.Key), longestName)]))
	if len(f.Key) > longestName {
		prefix, _, _ := strings.Cut(key, "*")
		key = prefix + "*"
	}
	return faults.Moment{Op: f.Op, Key: key}
}

// wildNames returns the names with a *. Requests with other names may count for them, too.
func (b *baseline) wildNames(t diagnosis.Test) map[faults.Moment]bool {
	names := map[faults.Moment]bool{}
	for _, f := range t {
		if name := b.nameOf(f); f.Number > 0 && strings.Contains(name.Key, "*") && len(names) < mostTargets {
			names[name] = true
		}
	}
	return names
}

// aim sets the watchers and the registrations of a moment.
func (b *baseline) aim(m *moment, changes diagnosis.Test, watchers []diagnosis.Keys, leased diagnosis.Leased) {
	var changed []diagnosis.Keys
	for _, f := range changes {
		changed = append(changed, f.Keys)
	}
	for _, put := range leased {
		if !put.Conditional {
			m.registrations = append(m.registrations, b.pattern(put.Keys.Text()))
		}
		if m.Op == "revoke" && m.Lease == put.Lease {
			changed = append(changed, put.Keys)
		}
	}
	for _, keys := range watchers {
		if m.Write && (keys.Overlaps(m.Keys) || slices.ContainsFunc(changed, keys.Overlaps)) {
			m.watchers = append(m.watchers, b.pattern(keys.Text()))
		}
	}
}

// kind says how the search uses a fault.
type kind struct {
	fault string
	// silent is set if the fault itself returns no error to any call.
	silent bool
	// lack is the reason if the fault has no moment.
	lack string
	// harm ranks a moment. It returns 0 if the fault can do no harm there.
	harm func(moment) int
}

const noWatcher, noWrite = "no test has a watcher that sees a change", "no test writes"

var kinds = []kind{
	{faults.Gap, true, noWatcher, func(m moment) int { return max(toWatchers(m), 2*rank(m.after.Revision > 0)) }},
	{faults.Expired, true, "no test sends a request while it keeps a lease alive", func(m moment) int {
		if m.Op == "put" && m.Lease != 0 { // the lease then expires before the next request, whichever that is
			return 2 * rank(m.after.Op != "", !m.Conditional)
		}
		return rank(m.leased, len(m.registrations) > 0, !m.Write)
	}},
	{faults.LostLeader, true, noWatcher, toWatchers},
	{verbs.Compacted, true, noWatcher, toWatchers},
	{verbs.LostAnswer, false, noWrite, func(m moment) int { return rank(m.Write, m.Conditional || m.Op == "compact") }},
	{faults.Restored, false, noWrite, func(m moment) int {
		return rank(m.Write, len(m.watchers) > 0, len(m.watchers) > 0 && m.Grows)
	}},
	{faults.NoSpace, false, noWrite, func(m moment) int { return rank(m.Grows, m.before.Op == "delete") }},
	{faults.NoSpaceStored, false, "it needs a write, and --like etcd", func(m moment) int {
		return rank(m.Grows && m.likeEtcd, m.Conditional)
	}},
	{faults.Full, false, "no test lists or lowers alarms", func(m moment) int { return rank(m.beginsJob) }},
	{faults.Blocked, false, "", func(m moment) int { return rank(true, m.Write) }},
	{verbs.Unavailable, false, "", func(moment) int { return 1 }},
	{verbs.TooManyRequests, false, "", func(moment) int { return 1 }},
	{verbs.Late, false, "", func(moment) int { return 1 }},
}

// toWatchers ranks deletions first, because a watcher that has missed one keeps the key forever.
func toWatchers(m moment) int { return rank(len(m.watchers) > 0, !m.Grows) }

// rank returns 0 unless a fault is possible, and otherwise 1 plus the number of conditions that make it worse.
func rank(possible bool, worse ...bool) int {
	if !possible {
		return 0
	}
	return 1 + len(slices.DeleteFunc(worse, func(holds bool) bool { return !holds }))
}

// candidate is a fault at a moment.
type candidate struct {
	faults.ScheduledFault
	harm int
	// class is the same for candidates that probably reach the same code of a client.
	class string
	// targets are the subjects of the watchers or leases that it aims at.
	targets []string
}

// candidates returns the moments for a fault, the worst first. chosen is set if the user has named the fault.
func (k kind) candidates(b *baseline, chosen bool, random *rand.Rand) (all []candidate) {
	for _, m := range b.moments {
		c := candidate{ScheduledFault: faults.ScheduledFault{At: m.name, Fault: k.fault}, harm: k.harm(m)}
		switch k.fault {
		case faults.Gap, faults.LostLeader, verbs.Compacted, faults.Restored:
			c.targets = m.watchers
		case faults.Expired:
			if m.Lease == 0 {
				c.targets = m.registrations
			}
			if m.expiring {
				c.harm = min(c.harm, 1)
			}
		case faults.Full, faults.NoSpaceStored: // any put will do, for example if its error starts a job
			c.harm = 2*c.harm + rank(chosen && (m.Grows || k.fault == faults.Full && m.Op == "compact"))
		}
		c.class = fmt.Sprint(k.fault, m.Op, m.Conditional, m.Lease != 0, len(m.End) > 0)
		if k.fault == faults.Expired && m.expiring { // must not take the turn of a lease that is renewed
			c.class = "expiring"
		} else if k.silent {
			c.class += fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(c.targets))))
		}
		// A test that polls has hundreds of equal reads, and the first two stand for all.
		if polls := !m.Write && m.Op == m.before.Op && m.Overlaps(m.before.Keys); c.harm > 0 && (!polls || m.name.Nth < 3) {
			all = append(all, c)
		}
	}
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Or(b.harm-a.harm, a.At.Nth-b.At.Nth) })
	seen := map[faults.Moment]bool{}
	return slices.DeleteFunc(all, func(c candidate) bool {
		duplicate := seen[c.At]
		seen[c.At] = true
		return duplicate
	})
}
