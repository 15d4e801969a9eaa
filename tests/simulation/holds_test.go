package simulation

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The operator in a panic knows nothing about holds but what the status of a held member says.
var (
	holdText     = regexp.MustCompile(`this member takes no writes.*`)
	stopAdvice   = regexp.MustCompile(`To keep the old cluster, stop the members at ((?:http://[\d.]+:\d+(?:, )?)+)`)
	removeAdvice = regexp.MustCompile("`upkeepctl member remove ([0-9a-f]+)`")
)

const forceAdvice = "stop all other members, restart this member once without --force-new-cluster, and then with it"

// holdOf returns the reason why a machine is held, or "".
func (o *operator) holdOf(m *cluster.Member) string {
	if s := m.Server(); !o.on[m] || s == nil || stopped(s) || isReady(m) {
		return ""
	}
	return holdText.FindString(strings.Join(errorsOf(m), "\n"))
}

// sideOf returns the machines that are on, and have the lineage of m.
func (o *operator) sideOf(m *cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(o.machines), func(one *cluster.Member) bool {
		return !o.on[one] || lineageOf(one) != lineageOf(m)
	})
}

// keepOldSide follows the advice of a held member, if there is one. It checks that
//
//   - a machine of the other side that has no majority holds nobody;
//   - the advice leads back to writes;
//   - the other side then holds nobody again, not even a member that was down in the meantime.
func (o *operator) keepOldSide() {
	time.Sleep(5 * time.Second) // a held member answers after three election timeouts
	i := slices.IndexFunc(o.machines, func(m *cluster.Member) bool { return o.holdOf(m) != "" })
	if i < 0 {
		return
	}
	m := o.machines[i]
	advice, side := o.holdOf(m), o.sideOf(m)
	o.note(m, "is held, and the operator follows its advice: "+advice)
	named := o.namedBy(m)
	leftovers := slices.DeleteFunc(slices.Clone(named), func(one *cluster.Member) bool {
		return !isReady(one) || len(votersOf(one)) < 2
	})
	for _, fellow := range side {
		o.stop(o.namedBy(fellow)...)
	}
	if len(leftovers) > 0 {
		o.start(oneOf(o.rng, leftovers...), false)
	}
	o.expectNoHold(side, "beside a cluster without a majority")
	o.stop(named...)

	o.chooseSide(m)
	absent := oneOf(o.rng, side...)
	if absent != m {
		o.stop(absent)
		if time.Sleep(5 * time.Second); !o.takesWrites(m) {
			o.restart(absent)
			time.Sleep(25 * time.Second)
		}
	}
	// If the snapshot of the forced member was restored again, its ID runs in the old cluster, which may need its vote.
	namesFellow := slices.ContainsFunc(side, func(one *cluster.Member) bool {
		return isReady(one) && strings.Contains(advice, fmt.Sprintf("member remove %x`", one.Server().ID()))
	})
	removals := removeAdvice.FindAllStringSubmatch(advice, -1)
	if len(removals) > 0 && !namesFellow && o.takesWrites(m) {
		for _, removal := range removals {
			o.removeForced(m, removal[1], named)
		}
	} else if strings.Contains(advice, forceAdvice) {
		o.stop(o.machines...)
		o.askForForcing(m)
		side = []*cluster.Member{m}
	}
	if time.Sleep(25 * time.Second); !o.takesWrites(m) {
		o.t.Fatalf("%s takes no writes, although the operator has followed its advice: %s", m.Name, advice)
	}

	for _, one := range named {
		if !slices.Contains(side, one) && lineageOf(one) != lineageOf(m) {
			o.restart(one)
		}
	}
	time.Sleep(5 * time.Second)
	for _, one := range side {
		o.start(one, false)
	}
	o.expectNoHold(side, "after its side was chosen")
}

// namedBy returns the machines that are on, and that the advice of m says to stop.
func (o *operator) namedBy(m *cluster.Member) []*cluster.Member {
	hold := o.holdOf(m)
	urls := stopAdvice.FindStringSubmatch(hold)
	if hold == "" {
		return nil
	} else if urls == nil {
		o.t.Fatalf("%s names no step: %s", m.Name, hold)
	}
	return slices.DeleteFunc(slices.Clone(o.machines), func(one *cluster.Member) bool {
		return !o.on[one] || !slices.Contains(strings.Split(urls[1], ", "), one.PeerURL())
	})
}

// removeForced removes the member with the given ID from the cluster of m. With --join, the operator may instead wipe
// its machine, which then replaces it.
func (o *operator) removeForced(m *cluster.Member, text string, named []*cluster.Member) {
	id, err := strconv.ParseUint(text, 16, 64)
	o.must(err)
	for _, listed := range m.Server().Members() {
		i := slices.IndexFunc(named, func(one *cluster.Member) bool { return one.PeerURL() == listed.PeerURLs[0] })
		if listed.ID == id && i >= 0 && o.joins && o.rng.IntN(2) == 0 {
			o.moveAway(named[i])
			o.add(named[i], m)
			return
		}
	}
	ctx, cancel := context.WithTimeout(o.t.Context(), 10*time.Second)
	defer cancel()
	if _, err := m.Client().MemberRemove(ctx, id); err != nil {
		o.t.Fatalf("%s has advised to remove member %s: %v", m.Name, text, err)
	}
}

func (o *operator) takesWrites(m *cluster.Member) bool { return isReady(m) && o.put(m, "probe") == nil }

func (o *operator) expectNoHold(side []*cluster.Member, when string) {
	time.Sleep(30 * time.Second)
	for _, m := range side {
		if hold := o.holdOf(m); hold != "" {
			o.t.Fatalf("%s is held %s: %s", m.Name, when, hold)
		}
	}
}

// forceHeir forces a second cluster out of the one that the last recovery has made.
func (o *operator) forceHeir() {
	side := o.sideOf(o.survivor)
	if len(side) > 0 {
		o.stop(side...)
		o.askForForcing(oneOf(o.rng, side...))
		time.Sleep(15 * time.Second)
	}
}
