package printer

import (
	"strings"
	"testing"
)

func TestBranchesLeaveTheOutputForScriptsAlone(t *testing.T) {
	backups := Backups{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	for _, format := range []string{"simple", "json", "fields", "table"} {
		printed := func(branchOfC string) (string, string) {
			var out, notes strings.Builder
			listing := BackupListing{backups, map[string]string{"a": "5f0c81", "b": "5f0c81", "c": branchOfC}}
			p, err := New(format, false, &out)
			if err == nil {
				err = listing.Print(p, &notes)
			}
			if err != nil {
				t.Fatal(err)
			}
			return out.String(), notes.String()
		}
		one, none := printed("5f0c81")
		two, notes := printed("77aa01")
		if none != "" || !strings.Contains(notes, "5f0c81: 2 backups") || !strings.Contains(notes, "77aa01: 1 backup") {
			t.Errorf("%s: the notes are %q for one branch, and %q for two", format, none, notes)
		}
		if format == "table" && !strings.Contains(two, "77aa01") || format != "table" && one != two {
			t.Errorf("%s: two branches give\n%s", format, two)
		}
	}
}

func TestOutlookText(t *testing.T) {
	got := outlookText(`{"from":"2026-11-14T00:00:00Z","gaps":3,"gaplessFrom":"2026-11-20T12:00:00Z","otherBytes":9}`)
	for _, want := range []string{"reaches back to 2026-11-1", "3 gaps before 2026-11-2", "other branches take 9 B"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q does not contain %q", got, want)
		}
	}
}
