package languages

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const catalog, janitor = "services/go/catalog", "services/go/janitor"

const staleCache = `the cache has ["fig" "pear"`

// bugs lists the bugs of the example service. Each has the part that contains it, and the recipes that must notice it, with their messages.
var bugs = map[string]struct {
	part    string
	recipes map[string]string
}{
	"skips-gap":       {"Cache", map[string]string{"Watcher": staleCache}},
	"keeps-deleted":   {"Cache", map[string]string{"Watcher": staleCache}},
	"ignores-restore": {"Cache", map[string]string{"Restore": staleCache}},
	"ends-early":      {"Export", map[string]string{"Window": `wrong result: ["fig" "pear"]`}},
	"two-steps":       {"Archive", map[string]string{"NoSpace": "items/fig is []"}},
	"counts-twice":    {"Stock", nil},
	"one-member":      {"Prices", map[string]string{"Defragmentation": "the price is not set", "Embed": "the price is not set"}},
	"skips-rest":      {"Clean", map[string]string{"Job": "are raised"}},
}

// symptoms contains the messages with which the ordinary test of each part reports its bugs.
var symptoms = map[string]string{
	"Cache": "wrong result: the cache has", "Export": "wrong result: [", "Archive": "wrong result: archive/fig",
	"Stock": "wrong result: stock/fig", "Prices": "the price is not set", "Clean": "are raised",
}

var exploreAll = flag.Bool("explore-all", false, "let TestCatalog explore all tests of the service for each bug, and try 50 schedules without a bug")

// expect runs a command, which must succeed if there is no bug, and fail otherwise.
func expect(t *testing.T, bug, etcd, message string, command ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env, cmd.WaitDelay = append(cmd.Environ(), "BUG="+bug, "UPKEEP_ETCD="+etcd), patience
	if etcd != "" {
		cmd.Env = append(cmd.Env, "ETCD_ELECTION_TIMEOUT=5000", "ETCD_UNSAFE_NO_FSYNC=true")
	}
	out, err := cmd.CombinedOutput()
	if (err == nil) != (bug == "") || !strings.Contains(string(out), message) ||
		strings.Contains(string(out), "--- SKIP") {
		t.Errorf("BUG=%s %s: %v, want %q in\n%s", bug, command, err, message, out)
	}
	return string(out)
}

// TestJanitor checks that each recipe for a maintenance job passes, and fails with its bug.
func TestJanitor(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	tests := suites["go"](t, janitor).command[0]
	recipes := func(t *testing.T, etcd string) {
		for _, c := range []struct{ bug, recipe, message string }{
			{"", "", "PASS: TestRecipeBackup"},
			{"asks-one", "Threshold", "was not defragmented"},
			{"all-at-once", "InTurn", "blocked at once"},
			{"moves-on", "Timeout", "blocked at once"},
			{"one-quota", "Quota", `want "a member is still full"`},
			{"keeps-partial", "Backup", "not a complete snapshot"},
		} {
			t.Run("BUG="+c.bug, func(t *testing.T) {
				t.Parallel()
				expect(t, c.bug, etcd, c.message, tests, "-test.v", "-test.run=TestRecipe"+c.recipe)
			})
		}
	}
	t.Run("virtual", func(t *testing.T) { recipes(t, "") })
	t.Run("etcd", func(t *testing.T) {
		longrun.Only(t)
		recipes(t, proc.Peer(t, "etcd"))
	})
}

// TestCommandsForTools checks that the other packages can send the commands of TestJanitor.
func TestCommandsForTools(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	for _, language := range []string{"python", "node", "java"} {
		t.Run(language, func(t *testing.T) {
			s := suites[language](t, "testdata/tools/"+language)
			s.pass(t)
			s.environ = append(s.environ, "UPKEEP_ETCD="+proc.Peer(t, "etcd"), "ETCD_UNSAFE_NO_FSYNC=true")
			s.pass(t)
		})
	}
}

// TestCatalog checks the recipes of the manual and --explore on the example service.
func TestCatalog(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	tests := suites["go"](t, catalog).command[0]
	recipes := func(t *testing.T, etcd string) {
		t.Parallel()
		t.Run("no bug", func(t *testing.T) {
			t.Parallel()
			expect(t, "", etcd, "PASS: TestRecipeEmbed", tests, "-test.v", "-test.run=TestRecipe")
		})
		for name, bug := range bugs {
			for recipe, message := range bug.recipes {
				t.Run(name+" in "+recipe, func(t *testing.T) {
					t.Parallel() // with a limit, because the requests of the recipes time out within seconds
					expect(t, name, etcd, message, tests, "-patience=3s", "-test.run=TestRecipe"+recipe)
				})
			}
		}
	}
	t.Run("recipes", func(t *testing.T) { recipes(t, "") })
	t.Run("recipes on etcd", func(t *testing.T) {
		longrun.Only(t)
		recipes(t, proc.Peer(t, "etcd"))
	})
	for _, older := range []string{"etcd-3.5", "etcd-3.6"} {
		t.Run("recipes on "+older, func(t *testing.T) {
			longrun.Only(t)
			t.Parallel()
			expect(t, "", proc.Peer(t, older), "PASS: TestRecipeEmbed", tests, "-test.v", "-test.run=TestRecipe")
		})
	}
	t.Run("explore", func(t *testing.T) {
		t.Parallel()
		proc.Needs(t, "sh")
		explore := exploring(t).Args // the tests start clusters of their own
		runs := map[bool]string{false: "--runs=12", true: "--runs=50"}[*exploreAll]
		t.Run("no bug", func(t *testing.T) {
			longrun.Only(t)
			t.Parallel()
			command := []string{runs, "--", tests, "-test.run=TestPart"}
			expect(t, "", "", "has passed under", slices.Concat(explore, command)...)
		})
		for name, bug := range bugs {
			t.Run(name, func(t *testing.T) {
				if name != "two-steps" {
					longrun.Only(t)
				}
				t.Parallel()
				only := map[bool]string{false: bug.part}[*exploreAll]
				// Without faults, the tests must pass however busy the machine is.
				command := []string{
					runs, "--", "sh", "-c", `exec "$0" -test.run=TestPart$1 ${UPKEEP_FAULTS:+-patience=2s}`, tests, only,
				}
				out := expect(t, name, "", "fails with the faults", slices.Concat(explore, command)...)
				if !strings.Contains(out, symptoms[bug.part]) {
					t.Errorf("BUG=%s: the failure is not %q:\n%s", name, symptoms[bug.part], out)
				}
			})
		}
	})
}

// TestRecipesAreTested checks that the manual shows the recipes as they are in the examples.
func TestRecipesAreTested(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/testing-maintenance.md")
	check(t, err)
	source := []byte(readFile(t, catalog+"/recipes_test.go") + readFile(t, janitor+"/recipes_test.go") +
		readFile(t, "services/go/worker_test.go"))
	words := func(text []byte) string { return strings.Join(strings.Fields(string(text)), " ") }
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(page, -1)
	if recipes := strings.Count(string(source), "func TestRecipe"); len(blocks) != recipes {
		t.Errorf("the page has %d of %d recipes", len(blocks), recipes)
	}
	for _, block := range blocks {
		if !strings.Contains(words(source), "{ "+words(block[1])+" }") {
			t.Errorf("no example has this recipe:\n%s", block[1])
		}
	}
}
