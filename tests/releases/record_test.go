package releases

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
	"github.com/upkeep-kv/upkeep/tests/support/recorded"
)

var record = flag.Bool("record", false, "record the data of the releases that have no archive in testdata")

func (r Release) archive() string { return filepath.Join("testdata", r.Name+".tar.gz") }

func TestRecord(t *testing.T) {
	if !*record {
		t.Skip("records only with -record")
	}
	for _, r := range All(t) {
		if _, err := os.Stat(r.archive()); err != nil {
			t.Run(r.Name, r.record)
		}
	}
}

// record lets the programs of the release write its archive. The member has the name and the peer URL that package
// cluster gives its first member.
func (r Release) record(t *testing.T) {
	upkeep, upkeepctl := r.Build(t)
	out := t.TempDir()
	m := proc.Prepare(t, upkeep, "m0", filepath.Join(t.TempDir(), "m0"), cluster.Founders(1)[0].PeerURLs[0],
		"--bcrypt-cost=4", "--upkeep-settle=0s", "--backend-batch-interval=1h")
	m.Restart()
	addUsers(t, m.Client())
	login := func() *clientv3.Client {
		client := must(clientv3.New(clientv3.Config{
			Endpoints: []string{m.ClientURL}, Username: "root", Password: rootPassword, Logger: zap.NewNop(),
		}))
		t.Cleanup(func() { client.Close() })
		return client
	}
	ctl := func(args ...string) {
		t.Helper()
		proc.Run(t, exec.Command(upkeepctl, append(args, "--endpoints="+m.ClientURL, "--user=root:"+rootPassword)...))
	}
	keep := func(name, text string) { must(0, os.WriteFile(filepath.Join(out, name), []byte(text), 0o600)) }
	root := login()
	repository := "--repository=" + filepath.Join(out, "backups")

	ctl("maintenance", "policy", "set", "--rule=free > 1GiB", "--window=daily 01:00-05:00", "--backup-keep-count=3",
		"--quota=512MiB")
	compactAt := writeRound(t, root, 1)
	writeRound(t, root, 2)
	must(root.Compact(t.Context(), compactAt, clientv3.WithCompactPhysical()))
	ctl("defrag")
	ctl("backup", "run", "--full", repository)
	for round := 3; round <= 4; round++ {
		writeRound(t, root, round)
		ctl("backup", "run", repository)
	}
	ctl("snapshot", "save", filepath.Join(out, "snapshot.db"))
	keep("saved.txt", contents(t, root))

	ctl("maintenance", "policy", "set", "--retention=24h") // after the snapshot, because a restore drops the retention
	writeRound(t, root, 5)
	m.Kill()
	memberfiles.Copy(t, m.DataDir, filepath.Join(out, "killed"))
	m.Restart()
	keep("final.txt", contents(t, login()))
	m.Stop()
	memberfiles.Copy(t, m.DataDir, filepath.Join(out, "stopped"))
	must(0, recorded.Pack(out, r.archive()))
}

// addUsers adds root, and ann who may read some keys, and turns authentication on.
func addUsers(t *testing.T, client *clientv3.Client) {
	ctx := t.Context()
	must(client.UserAdd(ctx, "root", rootPassword))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.RoleAdd(ctx, "reader"))
	must(client.RoleGrantPermission(ctx, "reader", "item/", "item0", clientv3.PermissionType(clientv3.PermRead)))
	must(client.UserAdd(ctx, "ann", annPassword))
	must(client.UserGrantRole(ctx, "ann", "reader"))
	must(client.AuthEnable(ctx))
}

// writeRound makes each kind of change, and returns the revision of the last one.
func writeRound(t *testing.T, client *clientv3.Client, round int) int64 {
	ctx := t.Context()
	value := fmt.Sprint("round ", round)
	for i := range 5 {
		must(client.Put(ctx, fmt.Sprint("item/", round+i), value))
	}
	must(client.Delete(ctx, fmt.Sprint("item/", round+1)))
	must(client.Txn(ctx).Then(
		clientv3.OpDelete("pair/", clientv3.WithPrefix()),
		clientv3.OpPut("empty", ""),
		clientv3.OpPut("binary\x00\xff", "\x00\xfe"+value),
	).Commit())
	must(client.Txn(ctx).Then(clientv3.OpPut("pair/a", value), clientv3.OpPut("pair/b", value)).Commit())

	revoked := must(client.Grant(ctx, 1e6)).ID
	must(client.Put(ctx, "revoked", value, clientv3.WithLease(revoked)))
	must(client.Revoke(ctx, revoked))
	kept := must(client.Grant(ctx, 1e6+int64(round))).ID
	must(client.Put(ctx, fmt.Sprint("leased/", round), value, clientv3.WithLease(kept)))

	// This value needs several pages of the database.
	large := must(client.Put(ctx, "large", strings.Repeat(value, 1500)))
	return large.Header.Revision
}
