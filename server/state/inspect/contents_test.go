package inspect

import "testing"

// A user might delete a file that is described as foreign, or trust an unfinished file that is described as finished.
func TestFilesAreAssignedToTheirParts(t *testing.T) {
	const snap = "0000000000000002-000000000000001e.snap"
	for path, want := range map[string]string{
		"member/snap/" + snap:                       "member/snap/*.snap",
		"member/snap/tmp-" + snap:                   "member/snap/tmp*",
		"member/snap/tmp-restore.db":                "member/snap/tmp*",
		"member/snap/000000000000001e.snap.db.part": "member/snap/*.snap.db.part",
		"member/snap/founding.json":                 "member/snap/founding.json",
		"member/snap/rebuild.json":                  "member/snap/rebuild.json",
		"member/wal/0-0.wal.broken":                 "member/wal/*.broken",
		"member/wal/0-0.wal.lost-20260101":          "member/wal/*.wal.lost-*",
		"member/snap/db.damaged-20260101":           "member/snap/db.damaged-*",
		"fixtures/peer/cert.pem":                    "fixtures",
		"member.old-20260101/snap/db":               "member.old-*",
		"restore.part/member/snap/db":               "restore.part",
		"member/snap/tmp-notes.snap":                "*",
		"member/snap/notes.txt":                     "*",
		"backup.db.part":                            "*",
	} {
		if got := partsOf[partFor(path)].pattern; got != want {
			t.Errorf("%s belongs to %s, want %s", path, got, want)
		}
	}
}
