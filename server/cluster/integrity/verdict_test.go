package integrity

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestJudge runs a script in which each line is the answer of a member: "m0 compacted=5 hash=a", "m1 short" or "m2 down".
// The hashes go up to revision 9, and may be followed by "ambiguous".
func TestJudge(t *testing.T) {
	datadriven.RunTest(t, "testdata/judge", func(t *testing.T, d *datadriven.TestData) string {
		var answers []Answer
		for i, line := range strings.Split(d.Input, "\n") {
			var name, what string
			fmt.Sscan(line, &name, &what)
			a := Answer{Member: Participant{ID: uint64(i + 1), Name: name}}
			switch what {
			case "down":
				a.Err = errors.New("unreachable")
			case "short":
				a.Short = true
			default:
				var hash string
				if _, err := fmt.Sscanf(what+" "+line[strings.Index(line, "hash="):], "compacted=%d hash=%s", &a.CompactRevision, &hash); err != nil {
					d.Fatalf(t, "%q: %v", line, err)
				}
				a.Sum, a.Revision, a.Ambiguous = uint32(hash[0]), 9, strings.HasSuffix(line, "ambiguous")
			}
			answers = append(answers, a)
		}
		v := Judge(answers)
		names := func(members []Participant) string {
			var out []string
			for _, m := range members {
				out = append(out, m.Name)
			}
			return strings.Join(out, " ")
		}
		return fmt.Sprintf("compared %d of %d\nequal %v, tie %v\nhealthy: %s\ndiffering: %s\n", v.Compared, len(answers), v.Equal(), v.Tie,
			names(v.Healthy), names(v.Differing))
	})
}
