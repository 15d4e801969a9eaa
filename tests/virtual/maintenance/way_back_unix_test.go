//go:build unix

package maintenance

import (
	"os"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// Giving up a database with a second name would free nothing.
func TestStuckMemberKeepsALinkedDatabase(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startStuck(t)
		link := s.stuck.DataDir() + ".link"
		if err := os.Link(s.stuck.DatabaseFile(), link); err != nil {
			t.Fatal(err)
		}
		s.compact()
		s.awaitProblem("It keeps its database, because .* is a link or has one")
		s.checkKept()
		if err := os.Remove(link); err != nil {
			t.Fatal(err)
		}
		s.checkReturn()
	})
}
