package linearizability_test

import (
	"slices"
	"testing"

	lin "github.com/upkeep-kv/upkeep/tests/support/linearizability"
)

// restored continues the good history:
//
//	 9  a=8; no watcher receives it
//	11  the restore of revision 6, which brings c and lease 7 back
//	12  c is deleted, because lease 7 is revoked
func restored() *lin.History {
	h := good()
	a4 := lin.KV{Key: "a", Value: "4", Create: 5, Mod: 5, Version: 1}
	b2 := lin.KV{Key: "b", Value: "2", Create: 3, Mod: 3, Version: 1}
	c5 := lin.KV{Key: "c", Value: "5", Create: 3, Mod: 6, Version: 2, Lease: 7}
	h.Final, h.Restores = 12, []lin.Restore{{To: 6, Rev: 11, Call: 50, Return: 55}}
	h.Ops = append([]*lin.Op{
		{Kind: lin.Get, Outcome: lin.Done, Rev: 11, KVs: []lin.KV{a4, b2, c5}, Call: 56, Return: 57},
		{Kind: lin.Put, Outcome: lin.Done, Writes: []lin.Write{{Key: "a", Value: "8"}}, Rev: 9, Call: 51, Return: 52},
		{Kind: lin.Revoke, Outcome: lin.Done, Lease: 7, Rev: 12, Call: 58, Return: 60},
	}, h.Ops...)
	h.Watches[1].Batches = append(h.Watches[1].Batches, lin.Batch{Seq: 53, Rev: 11, Compacted: 11})
	h.Watches = append(h.Watches, &lin.Watch{ID: 3, Start: 11, Created: 11, PrevKV: true, Batches: []lin.Batch{
		{Seq: 59, Rev: 12, Events: []lin.Event{{Delete: true, KV: lin.KV{Key: "c", Mod: 12}, Prev: &c5}}},
	}})
	return h
}

func TestHistoriesWithRestore(t *testing.T) {
	for _, v := range lin.Check(restored()).Violations {
		t.Error(v)
	}
	for rule, spoil := range map[string]func(*lin.History){
		"wrong read":          func(h *lin.History) { h.Restores[0].To = 8 },
		"not linearizable":    func(h *lin.History) { h.Ops[0].KVs = h.Ops[0].KVs[:2] },
		"stale":               func(h *lin.History) { h.Ops[1].Call, h.Ops[1].Return = 56, 57 },
		"lost write":          func(h *lin.History) { h.Ops[1].Rev = 10 },
		"revision used twice": func(h *lin.History) { h.Restores[0].Rev = 9 },
		"bad history":         func(h *lin.History) { h.Restores[0].To = 9 },
		"watch survived a restore": func(h *lin.History) {
			h.Watches[1].Batches[4] = h.Watches[3].Batches[0]
		},
	} {
		h := restored()
		spoil(h)
		if found := lin.Check(h).Violations; !slices.ContainsFunc(found, func(v lin.Violation) bool { return v.Rule == rule }) {
			t.Errorf("want a violation of the rule %q, got %v", rule, found)
		}
	}
}

func TestRestoreMaySkipAnyNumberOfRevisions(t *testing.T) {
	const rev = 3_000_000_000_000
	h := restored()
	h.Final, h.Restores[0].Rev, h.Ops[0].Rev, h.Ops[2].Rev = rev+1, rev, rev, rev+1
	h.Watches[1].Batches[4] = lin.Batch{Seq: 53, Rev: rev, Compacted: rev}
	last := h.Watches[3]
	last.Start, last.Created, last.Batches[0].Rev, last.Batches[0].Events[0].KV.Mod = rev, rev, rev+1, rev+1
	for _, v := range lin.Check(h).Violations {
		t.Error(v)
	}
	h.Final++
	if found := lin.Check(h).Violations; len(found) == 0 || found[0].Rule != "missing revision" {
		t.Errorf("want a missing revision after the restore, got %v", found)
	}
}

func TestRestoredKeyMayLoseItsLease(t *testing.T) {
	h := restored()
	h.Ops[0].KVs[2].Lease = 0
	if len(lin.Check(h).Violations) == 0 {
		t.Error("a key that was restored without its lease has ended with it, but there is no violation")
	}
	h.Ops = slices.Delete(h.Ops, 2, 3)
	h.Watches, h.Final = h.Watches[:3], 11
	for _, v := range lin.Check(h).Violations {
		t.Error(v)
	}
}
