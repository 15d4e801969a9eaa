package console

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/browser"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestMemberServesConsole tests the console of a single member. Unlike the console of `upkeep local`, it cannot control
// processes. With authentication, users must log in and see what their roles permit.
func TestMemberServesConsole(t *testing.T) {
	members := proc.Start(t, proc.Build(t, "upkeep"), 1, "--enable-console", "--unsafe-no-fsync")
	client := members.Client()
	ctx := t.Context()
	if _, err := client.Put(ctx, "secret", "x"); err != nil {
		t.Fatal(err)
	}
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

	for _, step := range []func() error{
		func() error { _, err := client.UserAdd(ctx, "root", "p"); return err },
		func() error { _, err := client.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := client.UserAdd(ctx, "reader", "q"); return err },
		func() error { _, err := client.RoleAdd(ctx, "some"); return err },
		func() error {
			_, err := client.RoleGrantPermission(ctx, "some", "open", "opeo", clientv3.PermissionType(clientv3.PermReadWrite))
			return err
		},
		func() error { _, err := client.UserGrantRole(ctx, "reader", "some"); return err },
		func() error { _, err := client.AuthEnable(ctx); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	login := func(name, password string) {
		page.See("Authentication is on")
		page.Fill("input[name=name]", name)
		page.Press("Tab")
		page.Type(password)
		page.Press("Enter")
	}
	login("root", "wrong")
	page.See("authentication failed")
	login("root", "p")
	page.See("m0 is the only voter")
	page.Click("nav a", "History")
	page.See("secret")

	// The user "reader" sees only the keys that its role permits, and a message about the missing permission.
	page.Fill(".panel input[name=key]", "open/a")
	page.Press("Tab", "Tab", "Enter")
	command(page, "put open/a")
	page.Click("header button", "Log out root")
	login("reader", "q")
	page.See("No permission to see the history of keys")
	page.Fill("input[type=search]", "open")
	page.Wait("the reader's key", `document.querySelector(".names")?.textContent.includes("open/a")`)
}

// TestFollowerServesConsole checks that the console of a follower also shows the members to which the follower is
// connected.
func TestFollowerServesConsole(t *testing.T) {
	members := proc.Start(t, proc.Build(t, "upkeep"), 3, "--enable-console", "--unsafe-no-fsync")
	leader, follower := members.Leader(), members.Follower()
	page := browser.Start(t, follower.ClientURL)
	page.Size(1280, 800, true)
	page.Open("/console/#/cluster") // the former address of the view Replication, which must still work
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
	page.See("Only 1 of 3 voters can reach each other")
	page.See("not connected")
}
