package simulation

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// guesses is what an operator in a panic has seen of the members. It serves three checks:
//
//   - a flag that has acted does not take its member out of a cluster whose other voters may be a majority;
//   - a flag that was already there does not act on a member that remembers a successor;
//   - a member that was held takes no writes beside the members of its successor.
type guesses struct {
	hasFlag map[*cluster.Member]bool
	spent   map[*cluster.Member]spentFlag
	bound   map[*cluster.Member]uint64 // the lineage of a member that has started with such a flag and such a memory
	held    map[[2]incarnation]bool    // a member that was held, and a member of its successor
}

// spentFlag describes the cluster that a flag has made.
type spentFlag struct {
	lineage  uint64
	hasGrown bool // it has three voters, and no data was moved away since this was seen
}

// incarnation is a machine while it belongs to one cluster.
type incarnation struct {
	*cluster.Member
	Lineage uint64
}

func newGuesses() guesses {
	return guesses{
		hasFlag: map[*cluster.Member]bool{}, spent: map[*cluster.Member]spentFlag{},
		bound: map[*cluster.Member]uint64{}, held: map[[2]incarnation]bool{},
	}
}

// lineageFile is a part of lineage.json.
type lineageFile struct {
	Lineage    uint64
	Forced     bool
	Successors map[string]uint64
}

// readLineageFile returns the zero value for a machine without data.
func readLineageFile(m *cluster.Member) (r lineageFile) {
	content, err := os.ReadFile(filepath.Join(m.DataDir(), "member", "snap", "lineage.json"))
	if err != nil || json.Unmarshal(content, &r) != nil {
		return lineageFile{}
	}
	return r
}

func lineageOf(m *cluster.Member) uint64 { return readLineageFile(m).Lineage }

// noteStart is called before a machine starts.
func (g guesses) noteStart(m *cluster.Member) {
	delete(g.bound, m)
	if r := readLineageFile(m); r.Forced && len(r.Successors) > 0 {
		g.bound[m] = r.Lineage
	}
}

func current(m *cluster.Member) incarnation { return incarnation{m, lineageOf(m)} }

func (g guesses) forgetData(of *cluster.Member) {
	delete(g.spent, of)
	for m, flag := range g.spent {
		g.spent[m] = spentFlag{lineage: flag.lineage}
	}
	maps.DeleteFunc(g.held, func(pair [2]incarnation, _ bool) bool { return pair[0].Member == of })
}

// chooseSide is called before the operator removes a member from the cluster of m.
func (g guesses) chooseSide(m *cluster.Member) {
	chosen := lineageOf(m)
	maps.DeleteFunc(g.held, func(pair [2]incarnation, _ bool) bool { return pair[0].Lineage == chosen })
}

func (o *operator) observe() {
	for _, m := range o.machines {
		switch s := m.Server(); {
		case isReady(m) && o.hasFlag[m]:
			o.observeFlag(m)
		case s != nil && !stopped(s) && !isReady(m):
			o.observeHold(m)
		}
	}
}

func votersOf(m *cluster.Member) []membership.Member {
	return slices.DeleteFunc(m.Server().Members(), func(one membership.Member) bool { return one.IsLearner })
}

func (o *operator) observeFlag(m *cluster.Member) {
	voters := votersOf(m)
	flag, lineage := o.spent[m], lineageOf(m)
	switch {
	case len(voters) == 1 && o.bound[m] != 0 && o.bound[m] != lineage:
		o.t.Fatalf("the old flag of %s has acted, although the member remembered a successor", m.Name)
	case len(voters) == 1 && flag.hasGrown && flag.lineage != lineage:
		o.t.Fatalf("the forgotten flag of %s has acted again, although the other voters have their data", m.Name)
	case len(voters) == 1 || flag.lineage == lineage:
		o.spent[m] = spentFlag{lineage, len(voters) >= 3 && len(o.servingWith(m)) >= len(voters)}
	}
}

func (o *operator) observeHold(m *cluster.Member) {
	problems := strings.Join(errorsOf(m), "\n")
	for _, named := range o.machines {
		if strings.Contains(problems, "takes no writes, because "+named.PeerURL()) && isReady(named) {
			for _, successor := range o.servingWith(named) {
				o.held[[2]incarnation{current(m), current(successor)}] = true
			}
		}
	}
}

// errorsOf returns the errors in the status of a member, or none if it does not answer yet.
func errorsOf(m *cluster.Member) []string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	status, _ := etcdserverpb.NewMaintenanceClient(m.Client().ActiveConnection()).
		Status(ctx, &etcdserverpb.StatusRequest{})
	return status.GetErrors()
}

// servingWith returns the machines that serve clients in the cluster of m.
func (o *operator) servingWith(m *cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(o.machines), func(one *cluster.Member) bool {
		return !isReady(one) || lineageOf(one) != lineageOf(m)
	})
}

// expectHeld is called with machines that have all acknowledged writes for a while.
func (o *operator) expectHeld(writing []*cluster.Member) {
	for _, m := range writing {
		for _, other := range writing {
			if lineageOf(m) != lineageOf(other) && o.held[[2]incarnation{current(m), current(other)}] {
				o.t.Fatalf("%s was held, and takes writes beside %s of its successor", m.Name, other.Name)
			}
		}
	}
}
