package joining

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestDecide(t *testing.T) {
	list := []string{"m0:2380", "m1:2380", "m2:2380"}
	self := Self{Run: "r0", ID: "d0", List: list}
	fresh := func(n string) Answer {
		return Answer{
			Entry: "m" + n + ":2380", Run: "r" + n, List: list,
			Founder: Founder{ID: "d" + n, Name: "m" + n, PeerURLs: []string{"http://m" + n + ":2380"}},
		}
	}
	member := func(n string, cluster uint64, leader bool) Answer {
		return Answer{Entry: "m" + n + ":2380", Run: "r" + n, Cluster: cluster, HasLeader: leader}
	}
	silent := Answer{Entry: "m2:2380", Err: errors.New("refused")}
	change := func(a Answer, change func(*Answer)) Answer { change(&a); return a }
	called := func(how func(*Answer)) []Answer { // a member calls one of three machines without data
		return []Answer{fresh("0"), fresh("1"), fresh("2"), change(member("9", 7, true), func(a *Answer) { a.Caller = true; how(a) })}
	}
	meant := func(leader bool) Answer {
		return change(member("1", 7, leader), func(a *Answer) { a.List, a.Lineage = list, 1 })
	}
	founded := Set{{ID: "d0"}, {ID: "d1"}, {ID: "d2"}}
	for name, test := range map[string]struct {
		answers []Answer
		self    *Self
		action  Action
		problem string // part of the problems or of the missing entries
	}{
		"all have no data":              {answers: []Answer{fresh("0"), fresh("1"), fresh("2")}, action: Found},
		"one is missing":                {answers: []Answer{fresh("0"), fresh("1"), silent}, problem: "m2:2380"},
		"one is a member":               {answers: []Answer{fresh("0"), member("1", 7, true), silent}, action: Join},
		"one has data, no leader":       {answers: []Answer{fresh("0"), member("1", 7, false), fresh("2")}, problem: "--force-new-cluster"},
		"members of two clusters":       {answers: []Answer{fresh("0"), member("1", 7, true), member("2", 0xab, true)}, problem: "m1:2380 in cluster 7, m2:2380 in cluster ab"},
		"the others have founded":       {answers: []Answer{fresh("0"), change(member("1", 7, false), func(a *Answer) { a.Founded = founded }), silent}, action: Follow},
		"founded, and another one":      {answers: []Answer{fresh("0"), change(member("1", 7, false), func(a *Answer) { a.Founded = founded }), member("2", 8, true)}, action: Join},
		"one has lost its log":          {answers: []Answer{fresh("0"), change(member("1", 7, false), func(a *Answer) { a.LostLog = true }), fresh("2")}, problem: "has lost its log"},
		"a caller has the same list":    {answers: called(func(a *Answer) { a.List = list }), action: Join},
		"a caller has another list":     {answers: called(func(a *Answer) { a.List = []string{"m0:2380", "x:2380"} }), action: Found},
		"a caller has no list":          {answers: called(func(*Answer) {}), action: Found},
		"a caller has another secret":   {answers: called(func(a *Answer) { *a = Answer{Caller: true, Err: silent.Err, Stranger: true} }), action: Found},
		"a caller does not answer":      {answers: called(func(a *Answer) { *a = Answer{Entry: "x", Caller: true, Err: silent.Err} }), problem: "x"},
		"a caller has a longer list":    {answers: called(func(a *Answer) { a.List = append(list[:3:3], "m9:2380") }), problem: "add m9:2380 to --join"},
		"a stranger beside its cluster": {answers: []Answer{fresh("0"), meant(true), member("2", 8, true)}, action: Join},
		"only a stranger has a leader":  {answers: []Answer{fresh("0"), meant(false), member("2", 8, true)}, problem: "m2:2380 belongs to cluster 8"},
		"two lineages": {
			answers: []Answer{fresh("0"), meant(true), change(member("2", 7, true), func(a *Answer) { a.Lineage = 2 })}, problem: "two clusters with the same ID",
		},
		"lists differ": {
			answers: []Answer{fresh("0"), fresh("1"), change(fresh("2"), func(a *Answer) { a.List = list[1:] })},
			problem: "m2:2380 has another list: --join m1:2380,m2:2380 there, and --join m0:2380,m1:2380,m2:2380 here",
		},
		"two entries for one machine": {
			answers: []Answer{fresh("0"), fresh("1"), change(fresh("1"), func(a *Answer) { a.Entry = "10.0.0.1:2380" })},
			problem: "m1:2380 and 10.0.0.1:2380 are the same machine",
		},
		"a copied disk": {answers: []Answer{fresh("0"), fresh("1"), change(fresh("2"), func(a *Answer) { a.Founder.ID = "d0" })}, problem: "m2:2380 runs on a copy"},
		"same names":    {answers: []Answer{fresh("0"), fresh("1"), change(fresh("2"), func(a *Answer) { a.Founder.Name = "m1" })}, problem: "m1:2380 and m2:2380 have the same --name, m1"},
		"a machine that does not reach itself": {
			answers: []Answer{fresh("0"), change(fresh("1"), func(a *Answer) { a.Founder.PeerURLs = nil }), fresh("2")}, problem: "m1:2380 has not reached itself",
		},
		"not in the list": {answers: []Answer{fresh("0"), fresh("1"), fresh("2")}, self: &Self{Run: "r3", ID: "d3", List: list}, problem: "no address in --join leads to this machine"},
		"too few addresses": {
			answers: []Answer{
				change(fresh("0"), func(a *Answer) { a.Founders = 3 }), change(fresh("1"), func(a *Answer) { a.Founders = 3 }),
				change(fresh("1"), func(a *Answer) { a.Founders = 3 }),
			}, self: &Self{Run: "r0", ID: "d0", List: list, Founders: 3}, problem: "2 machines answer, and --founders is 3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			by := self
			if test.self != nil {
				by = *test.self
			}
			d := by.Decide(test.answers)
			reasons := strings.Join(slices.Concat(d.Missing, d.Problems), "; ")
			if d.Action != test.action || !strings.Contains(reasons, test.problem) || test.problem == "" && reasons != "" {
				t.Errorf("action %d because of %q; want action %d because of %q", d.Action, reasons, test.action, test.problem)
			}
			if len(d.Set) > 0 && !d.Set.Has("d0") {
				t.Errorf("the set %v lacks this machine", d.Set)
			}
		})
	}
}
