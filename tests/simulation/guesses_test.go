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

	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// guesses is what an operator in a panic has seen of the members. It serves two checks:
//
//   - a flag that has acted does not take its member out of a cluster whose other voters may be a majority;
//   - a member that was held takes no writes beside the members of its successor.
type guesses struct {
	hasFlag map[*cluster.Member]bool
	spent   map[*cluster.Member]spentFlag
	held    map[[2]incarnation]bool // a member that was held, and a member of its successor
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
	return guesses{map[*cluster.Member]bool{}, map[*cluster.Member]spentFlag{}, map[[2]incarnation]bool{}}
}

// lineageOf returns 0 for a machine without data.
func lineageOf(m *cluster.Member) uint64 {
	var record struct{ Lineage uint64 }
	content, err := os.ReadFile(filepath.Join(m.DataDir(), "member", "snap", "lineage.json"))
	if err != nil || json.Unmarshal(content, &record) != nil {
		return 0
	}
	return record.Lineage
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

func (o *operator) observeFlag(m *cluster.Member) {
	voters := slices.DeleteFunc(m.Server().Members(), func(one member.Member) bool { return one.IsLearner })
	flag, lineage := o.spent[m], lineageOf(m)
	switch {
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
