package console

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// TestMemberServesConsole tests the console of a single member. Unlike the console of `upkeep local`, it cannot control
// processes. With authentication, users must log in and see what their roles permit.
func TestMemberServesConsole(t *testing.T) {
	members := proc.Start(t, proc.Build(t, "upkeep"), 1, "--enable-console", "--unsafe-no-fsync")
	client := members.Client()
	mustPut(t, client, "secret", "x")
	page := browser.Start(t, members.Members[0].ClientURL)
	page.Size(1280, 800, true)
	page.Open("/console/")
	bePatient(page)
	page.See("secret")
	page.Click("nav a", "File")
	page.See("The file of m0 has")
	page.Click("nav a", "Replication")
	page.See("m0 is the only voter")
	page.See("Messages are visible with upkeep local --virtual only")
	if page.Eval(`document.body.innerText.includes("Kill")`) == true {
		t.Error("the console of a member offers to kill processes")
	}

	enableAuth(t, client)
	submitLogin(page, "root", "wrong")
	page.See("authentication failed")
	logIn(page, "root", "p")
	page.See("m0 is the only voter")
	page.Click("nav a", "History")
	page.See("secret")

	// The user "reader" sees only the keys that its role permits.
	page.Fill(".panel input[name=key]", "open/a")
	page.Press("Tab", "Tab", "Enter")
	command(page, "put open/a")
	logOut(page)
	logIn(page, "reader", "q")
	page.See("This user may read only")
	expectRows(page, "open/a")
	page.Fill("input[type=search]", "secret")
	page.See("No permission to see the history of keys")
}

// TestFollowerServesConsole checks that the console of a follower also shows the members to which the follower is
// connected.
func TestFollowerServesConsole(t *testing.T) {
	members := proc.Start(t, proc.Build(t, "upkeep"), 3, "--enable-console", "--unsafe-no-fsync")
	leader, follower := members.Leader(), members.Follower()
	page := browser.Start(t, follower.ClientURL)
	page.Size(1280, 800, true)
	page.Open("/console/#/replication")
	page.See("2 of 3 voters")
	page.See("The cluster tolerates 1 more failure")
	page.See("its log is not visible here")
	page.Wait("the leader", `document.querySelector('`+row(leader.Name)+`').ariaLabel.includes("leader")`)
	page.Click("nav a", "File")
	page.Wait("the files of all members", `document.querySelectorAll(".lane:has(.run)").length === 3`)
	page.Click(".steps button", "Defragment") // this page cannot call the others, so it asks for a run
	page.Wait("the reason for the wait",
		`/pauses for 10 s|has to wait/.test(document.querySelector(".progress")?.innerText)`)
	page.Click("nav a", "Replication")
	members.Without(follower).Kill()
	page.See("is unknown, and so is whether the cluster can commit entries") // they might only be out of its reach
	page.See("not connected")
}
