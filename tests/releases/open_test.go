package releases

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/recorded"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// forEachRelease runs a subtest in virtual time for each release, with the files of its archive in dir.
func forEachRelease(t *testing.T, test func(t *testing.T, dir string)) {
	for _, r := range All(t) {
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			dir := recorded.Unpack(t, r.archive())
			virtual.Test(t, func(t *testing.T) { test(t, dir) })
		})
	}
}

func TestDataDirectories(t *testing.T) {
	forEachRelease(t, func(t *testing.T, dir string) {
		for _, name := range []string{"stopped", "killed"} {
			c := cluster.Start(t, cluster.Members(1), cluster.DataDirs(filepath.Join(dir, name)))
			want := read(t, dir, "final.txt")
			compare(t, name, contents(t, login(t, c, "root", rootPassword)), want)
			c.Member(0).Restart()
			compare(t, name+", after a restart", contents(t, login(t, c, "root", rootPassword)), want)
			checkUsersAndWrite(t, c)
		}
	})
}

func TestSnapshots(t *testing.T) {
	forEachRelease(t, func(t *testing.T, dir string) {
		checkRestored(t, dir, cluster.Restored(filepath.Join(dir, "snapshot.db")))
	})
}

func TestBackups(t *testing.T) {
	forEachRelease(t, func(t *testing.T, dir string) {
		repository := must(backup.Open(filepath.Join(dir, "backups")))
		inventory := must(repository.List(t.Context()))
		if len(inventory.Backups) != 3 || len(inventory.Problems) > 0 {
			t.Fatalf("the repository has %d backups and the problems %q, want 3 and none",
				len(inventory.Backups), inventory.Problems)
		}
		for _, m := range inventory.Backups {
			checkFields(t, read(t, dir, "backups", m.ID+".json"))
			plan := must(repository.PlanRestore(t.Context(), backup.Target{At: m.TakenAt}))
			if plan.Revision != m.ToRevision {
				t.Errorf("the time of %s gives revision %d", m.ID, plan.Revision)
			}
		}
		plan := must(repository.PlanRestore(t.Context(), backup.Target{}))
		if len(plan.Chain) != 3 {
			t.Fatalf("the newest state needs %d backups, want 3", len(plan.Chain))
		}
		if v := must(repository.VerifyByRestoring(t.Context(), plan.Chain, t.TempDir())); v.Error != "" {
			t.Errorf("the verification fails: %s", v.Error)
		}
		founder := cluster.Founders(1)[0]
		restored := filepath.Join(t.TempDir(), "restored")
		must(plan.Run(t.Context(), snapshot.RestoreOptions{
			Name: founder.Name, DataDir: restored,
			InitialCluster: founder.Name + "=" + founder.PeerURLs[0], InitialAdvertisePeerURLs: founder.PeerURLs,
		}))
		checkRestored(t, dir, cluster.DataDirs(restored))
	})
}

// checkFields fails the test if a manifest has a field that this build would ignore.
func checkFields(t *testing.T, manifest string) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(manifest))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(new(backup.Manifest)); err != nil {
		t.Errorf("%v in the manifest\n%s", err, manifest)
	}
}

// notRestored matches the lines about the members and their past maintenance.
var notRestored = regexp.MustCompile(`(?m)^(member|event) .*\n`)

// checkRestored starts a member from restored data, and compares it with the one that has saved them.
func checkRestored(t *testing.T, dir string, data cluster.Option) {
	t.Helper()
	c := cluster.Start(t, cluster.Members(1), data)
	got := contents(t, login(t, c, "root", rootPassword))
	want := read(t, dir, "saved.txt")
	compare(t, "restored", notRestored.ReplaceAllString(got, ""), notRestored.ReplaceAllString(want, ""))
	checkUsersAndWrite(t, c)
}

// checkUsersAndWrite checks that the recorded permissions apply, and that the member takes writes. It leaves
// authentication off.
func checkUsersAndWrite(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	ann := login(t, c, "ann", annPassword)
	if _, err := ann.Get(t.Context(), "item/1"); err != nil {
		t.Errorf("ann cannot read her keys: %v", err)
	}
	if _, err := ann.Put(t.Context(), "item/1", "ann"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a put of ann returns %v, want a denial", err)
	}
	must(login(t, c, "root", rootPassword).AuthDisable(t.Context()))
	c.Put("new", "value")
}

func login(t *testing.T, c *cluster.Cluster, user, password string) *clientv3.Client {
	config := c.ClientConfig()
	config.Username, config.Password = user, password
	client := must(clientv3.New(config))
	t.Cleanup(func() { client.Close() })
	return client
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// compare reports the lines that only one of two texts has.
func compare(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: the contents or their order differ. Missing:\n%sUnexpected:\n%s",
			what, without(want, got), without(got, want))
	}
}

// without returns the lines of text that other does not have.
func without(text, other string) string {
	others := slices.Collect(strings.Lines(other))
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(text)), func(line string) bool {
		return slices.Contains(others, line)
	})
	return strings.Join(lines, "")
}
