package lineage

import (
	"cmp"
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	const runs, short, long = "m2 has a leader", 20 * time.Second, time.Hour
	for _, test := range []struct {
		name    string
		facts   Facts // by default, one of three voters with a new flag, at its own address
		learner bool
		want    Verdict
	}{
		{"all start together", Facts{}, false, Wait},
		{"the others are lost", Facts{Waited: 2 * time.Second}, false, Force},
		{"the others are empty", Facts{HalfEmpty: true}, false, Force},
		{"the cluster runs", Facts{Runs: runs, Waited: long}, false, Ignore},
		{"it completes a majority", Facts{Answering: 1, Waited: long}, false, Ignore},
		{"two of four", Facts{Voters: 4, Answering: 1, Waited: short}, false, Force},
		{"a learner and one voter", Facts{Answering: 1, Waited: short}, true, Force},
		{"a learner of a lost voter", Facts{Voters: 1, Flag: KeptFlag, Waited: short}, true, Force},
		{"another one was forced", Facts{Successor: "m2", Waited: long}, false, Ignore},
		{"another one has a better log", Facts{Voters: 5, LostLog: true, Answering: 1, Waited: long}, false, Ignore},
		{"only a short log is left", Facts{LostLog: true, Waited: short}, false, Force},
		{"it knows only former members", Facts{Unheard: true, HalfEmpty: true, Waited: short}, true, Wait},
		{"the only voter", Facts{Voters: 1}, false, Force},
		{"the only voter restarts", Facts{Voters: 1, Flag: KeptFlag}, false, Ignore},

		{"a second attempt begins", Facts{Flag: KeptFlag, Waited: 10 * time.Second}, false, Wait},
		{"a second attempt", Facts{Flag: KeptFlag, Waited: short}, false, Force},
		{"forgotten, the others are silent", Facts{Flag: ForgottenFlag, Waited: long}, false, Ignore},
		{"forgotten, the others are empty", Facts{Flag: ForgottenFlag, HalfEmpty: true}, false, Force},
		{"forgotten, one of two", Facts{Flag: ForgottenFlag, Voters: 2, Needed: true, Waited: short}, false, Force},
		{"forgotten, an old copy", Facts{Flag: ForgottenFlag, Needed: true, LostLog: true, Waited: long}, false, Ignore},
		{"preset on both of two", Facts{Flag: PresetFlag, Voters: 2, Needed: true, Waited: long}, false, Ignore},
		{"forgotten, and it has moved", Facts{Flag: ForgottenFlag, Place: Away, Runs: runs}, false, Ignore},

		{"held, with a new flag", Facts{WasHeld: true, Waited: short}, false, Force},
		{"held, a second attempt", Facts{WasHeld: true, Flag: KeptFlag, Waited: long}, false, Ignore},
		{"held, one of two", Facts{WasHeld: true, Flag: ForgottenFlag, Needed: true, Waited: long}, false, Ignore},
		{"held, the others are empty", Facts{WasHeld: true, Flag: SharedFlag, HalfEmpty: true}, false, Ignore},
		{"a copy of a held member", Facts{WasHeld: true, Flag: ForgottenFlag, Place: Copy}, false, ForceCopy},

		{"a copy", Facts{Place: Away, Runs: runs}, false, ForceCopy},
		{"a copy of a member with the flag", Facts{Flag: KeptFlag, Place: Copy, Runs: runs}, false, ForceCopy},
		{"its name does not resolve yet", Facts{Place: Nearby, Runs: runs}, false, Wait},
		{"a copy with the same list", Facts{Place: Nearby, Runs: runs, Waited: short}, false, ForceCopy},
		{"a survivor that has moved", Facts{Place: Nearby, Waited: short}, false, Force},

		{"shared, the others are empty", Facts{Flag: SharedFlag, HalfEmpty: true}, false, Force},
		{"shared, the others boot", Facts{Flag: SharedFlag, Waited: short}, false, Wait},
		{"shared, the others are silent", Facts{Flag: SharedFlag, Waited: long}, false, Ignore},
		{"shared, on a copy", Facts{Flag: SharedFlag, Place: Copy, Runs: runs}, false, Ignore},
	} {
		f := test.facts
		f.Voters, f.Votes = cmp.Or(f.Voters, 3), !test.learner
		if got, reason := f.Decide(); got != test.want || reason == "" {
			t.Errorf("%s: verdict %d because %q, want %d", test.name, got, reason, test.want)
		}
	}
}
