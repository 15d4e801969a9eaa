package console

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

// enableAuth adds root with the password "p", and reader with "q", who may use the keys that begin with "open".
func enableAuth(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(client.UserAdd(ctx, "root", "p"))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.UserAdd(ctx, "reader", "q"))
	must(client.RoleAdd(ctx, "some"))
	must(client.RoleGrantPermission(ctx, "some", "open", "opeo", clientv3.PermissionType(clientv3.PermReadWrite)))
	must(client.UserGrantRole(ctx, "reader", "some"))
	must(client.AuthEnable(ctx))
}

func submitLogin(page *browser.Page, name, password string) {
	page.See("Authentication is on")
	page.Fill("input[name=name]", name)
	page.Press("Tab")
	page.Type(password)
	page.Press("Enter")
}

func logIn(page *browser.Page, name, password string) {
	submitLogin(page, name, password)
	page.See("Log out " + name)
	bePatient(page)
}

func logOut(page *browser.Page) {
	page.Focus(`header button[title="Authentication is on"]`)
	page.Press("Enter")
	page.See("Authentication is on")
}

// Nothing that a user has seen, typed or started remains for the next one.
func TestLogOut(t *testing.T) {
	member := startMembers(t, 1).Members[0]
	enableAuth(t, member.Client())
	page := openView(t, member.ClientURL, "watchers")
	logIn(page, "root", "p")
	watchAll(page)
	page.Click("nav a", "History")
	put(page, "secret", "hunter2")
	page.Click("nav a", "Watchers")
	page.See("1 event")
	page.Click("nav a", "History")
	page.Fill("input[type=search]", "secret")
	page.Wait("the filter in the address", `location.hash.includes("secret")`)

	logOut(page)
	refute(t, page, "secret", "hunter2")
	logIn(page, "reader", "q")
	page.See("This user may read only")
	if hash := page.Eval("location.hash"); hash != "#/history" {
		t.Errorf("the address ends in %s", hash)
	}
	page.Click("nav a", "Watchers")
	page.See("Watch keys") // instead of root's watch
	refute(t, page, "secret", "hunter2")
	expectCommands(t, page)

	// This user may not see the state of raft.
	page.Click("nav a", "Replication")
	page.See("The state of the cluster is unknown.")
	refute(t, page, "No entry can be committed", "no answer")
	saveScreen(t, page, "reader")
}

// A login ends the watch of the previous user even without a logout, as after the end of a token.
func TestLogInAsAnother(t *testing.T) {
	member := startMembers(t, 1).Members[0]
	client := member.Client()
	page := openView(t, member.ClientURL, "watchers")
	watchAll(page)
	mustPut(t, client, "secret", "hunter2")
	page.See("hunter2")
	enableAuth(t, client)
	logIn(page, "reader", "q")
	page.See("Watch keys")
	refute(t, page, "secret", "hunter2")
	expectCommands(t, page)
}

// logInWithinFrame logs in to the console of the playground, which loads only its frame again.
func logInWithinFrame(p tab) {
	p.open("#seed=7")
	p.run("etcdctl user add root:p; etcdctl user grant-role root root; etcdctl auth enable", "Authentication Enabled")
	p.shows("main", "Authentication is on")
	p.focus("input[name=name]", "")
	p.Press("r", "o", "o", "t", "Tab", "p", "Enter")
	p.shows("header", "Log out root")
	p.press("header button", "Log out")
	p.shows("main", "Authentication is on")
}
