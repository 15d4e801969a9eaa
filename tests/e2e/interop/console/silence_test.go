package console

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// Once the member that serves the page has ended, the page knows nothing about the others.
func TestMemberOfPageIsKilled(t *testing.T) {
	members := startMembers(t, 3)
	leader, follower := members.Leader(), members.Follower()
	page := openView(t, follower.ClientURL, "replication")
	page.See(leader.Name + " leads. It commits")
	follower.Kill()
	page.See("The state of the cluster is unknown.")
	page.Wait("no leader", `document.querySelector('`+row(leader.Name)+`').ariaLabel.includes("unknown")`)
	saveScreen(t, page, "killed")
	follower.Restart()
	page.See("The cluster tolerates 1 more failure")
}

// The same holds if `upkeep local` does not answer.
func TestProgramOfPageIsSilent(t *testing.T) {
	origin, path := startLocal(t, "--unsafe-no-fsync")
	page := browser.Start(t, origin)
	page.Open(path)
	page.Click("nav a", "Replication")
	page.See("leads. It commits")
	page.Eval(`void (window.usualFetch = fetch, window.fetch = () => Promise.reject(new Error("no connection")))`)
	page.See("The state of the cluster is unknown.")
	page.Eval(`void (window.fetch = usualFetch)`)
	page.See("leads. It commits")
}
