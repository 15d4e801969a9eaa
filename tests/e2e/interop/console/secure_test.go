package console

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/machine"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestSecureCluster uses the console of a follower, in a cluster of three members with users and TLS.
func TestSecureCluster(t *testing.T) {
	ca := certs.NewAuthority(t, "ca")
	pair := ca.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}})
	members := proc.PrepareCluster(t, proc.Build(t, "upkeep"), proc.PeerURLs(t, "https", 3),
		"--enable-console", "--unsafe-no-fsync", "--bcrypt-cost=4",
		"--cert-file", pair.CertFile, "--key-file", pair.KeyFile, "--peer-client-cert-auth",
		"--peer-cert-file", pair.CertFile, "--peer-key-file", pair.KeyFile, "--peer-trusted-ca-file", ca.CertFile)
	origins := map[*proc.Member]string{}
	for _, m := range members.Members {
		origins[m] = "https://" + ports.Address(t)
		m.Append("--listen-client-urls", m.ClientURL+","+origins[m], "--advertise-client-urls", origins[m])
	}
	members.Restart()
	follower, client := members.Follower(), members.Client()
	for _, key := range []string{"open/a", "single", "single2"} {
		mustPut(t, client, key, "value of "+key)
	}
	addSingleKeyUser(t, client)
	enableAuth(t, client)

	page := openView(t, origins[follower], "history", browser.Trust(pair.Cert))
	logIn(page, "one", "r")
	expectRows(page, "single")
	page.Fill("input[type=search]", "single")
	page.Wait("the filter in the address", `location.hash.includes("single")`)
	expectRows(page, "single")
	page.Click(".revision", "3")
	page.Click(".panel button", "Read")
	command(page, "get single --rev=3")
	saveScreen(t, page, "single-key")
	page.Click("nav a", "Watchers")
	page.See("This user may read only single.")
	page.Click(".sentence button", "Watch")
	command(page, "watch single")
	refute(t, page, "single2", "open/a")

	logOut(page)
	logIn(page, "root", "p")
	page.Click("nav a", "History")
	put(page, "greeting", "hello")
	page.Click("nav a", "Replication")
	page.See("The cluster tolerates 1 more failure")
	page.Click("nav a", "File")
	page.Wait("the files of all members", `document.querySelectorAll(".lane:has(.run)").length === 3`)
	page.Click("nav a", "Maintenance")
	for _, m := range members.Members {
		expectState(page, m.Name, "healthy")
	}
}

// addSingleKeyUser adds the user "one" with the password "r", who may read only the key "single".
func addSingleKeyUser(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(client.UserAdd(ctx, "one", "r"))
	must(client.RoleAdd(ctx, "single"))
	must(client.RoleGrantPermission(ctx, "single", "single", "", clientv3.PermissionType(clientv3.PermRead)))
	must(client.UserGrantRole(ctx, "one", "single"))
}

// The console of a member with a corrupt file shows the corruption, and never the wrong value.
func TestBesideCorruption(t *testing.T) {
	members := startMembers(t, 3)
	victim := members.Follower()
	// A small bucket would be stored in the page of its parent, which each commit writes to a new place.
	value := "precious" + strings.Repeat(".", 8<<10)
	mustPut(t, members.Client(), "key", value)
	file := filepath.Join(victim.DataDir, "member", "snap", "db")
	wait.ForSuccess(t, "the value in the file", func() error {
		content, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		return machine.FlipBit(file, int64(bytes.Index(content, []byte(value)))) // fails for the offset -1
	})

	page := openView(t, victim.ClientURL, "history")
	page.Wait("a failure", `Boolean(document.querySelector(".failure, .warnings"))`)
	saveScreen(t, page, "corruption-history")
	refute(t, page, "qrecious", "The store is empty")
	page.Click("nav a", "Maintenance")
	page.Wait("the corruption in the row of "+victim.Name, `[...document.querySelectorAll("td .alarm")].some(
		(it) => /corrupt/i.test(it.textContent) && it.closest("tr").textContent.startsWith("`+victim.Name+`"))`)
	page.See("maintenance rebuild " + victim.Name)
	saveScreen(t, page, "corruption-maintenance")
}
