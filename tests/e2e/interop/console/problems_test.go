package console

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// The Maintenance view shows the problems of the status for as long as they last.
func TestProblems(t *testing.T) {
	longrun.Only(t)
	members := proc.Start(t, proc.Build(t, "upkeep"), 2, "--enable-console", "--unsafe-no-fsync").Members
	page := browser.Start(t, members[0].ClientURL)
	page.Open("/console/")
	bePatient(page)
	page.Click("nav a", "Maintenance")
	page.See("Current task")
	members[1].Kill()
	const problem = "there is no leader and writes fail"
	page.See(problem)
	members[1].Restart()
	page.Wait("the end of the problem", `!document.body.innerText.includes("`+problem+`")`)
}
