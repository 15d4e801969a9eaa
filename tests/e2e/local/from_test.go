package local

import (
	"crypto/sha256"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// hashes returns the hash of each file below a directory.
func hashes(t *testing.T, dir string) map[string][sha256.Size]byte {
	all := map[string][sha256.Size]byte{}
	wantError(t, nil)(nil, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			all[path] = sha256.Sum256(must[[]byte](t)(os.ReadFile(path)))
		}
		return err
	}))
	return all
}

// TestFrom starts clusters from the snapshot and the backups of a cluster whose policy takes backups.
func TestFrom(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, repository := filepath.Join(dir, "snapshot.db"), filepath.Join(dir, "backups")
	if !t.Run("original", func(t *testing.T) {
		a := run(t, "--virtual", "--clock=0", "--members=1")
		client, ctx, ok := a.client(t, nil), limited(t), wantError(t, nil)
		ok(upkeeppb.NewUpkeepClient(client.ActiveConnection()).SetPolicy(ctx, &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{
			Backup: &schedulepb.BackupPolicy{Enabled: true, Destination: repository, FullInterval: int64(10 * time.Minute)},
		}}))
		for _, value := range []string{"older", "original"} {
			ok(client.Put(ctx, "k", value))
			a.must(t, "/advance?by=15m")
		}
		stream, err := client.Snapshot(ctx)
		ok(nil, err)
		ok(snapshot.Save(ctx, snapshot.FromReader(stream), file, snapshot.SaveOptions{}))
	}) {
		return
	}
	before := hashes(t, dir)
	t.Cleanup(func() {
		if !maps.Equal(before, hashes(t, dir)) {
			t.Error("the source has changed")
		}
	})
	rehearse := func(t *testing.T, a addresses) {
		client, ctx := a.client(t, nil), limited(t)
		for range 2 {
			if got := must[*clientv3.GetResponse](t)(client.Get(ctx, "k")).Kvs; len(got) != 1 || string(got[0].Value) != "original" {
				t.Fatal(got)
			}
			must[*clientv3.PutResponse](t)(client.Put(ctx, "k", "changed"))
			a.post(t, "/advance?by=15m") // processes refuse this
			a.says(t, "/reset", "the data of its source")
		}
	}
	t.Run("virtual", func(t *testing.T) { rehearse(t, run(t, "--virtual", "--clock=0", "--from", repository)) })
	t.Run("processes", func(t *testing.T) { onProcesses(t, rehearse, "--members=2", "--from", file) })

	for want, flags := range map[string][]string{
		"no such file":              {"--virtual", "--from", file + "x"},
		"there is no backup":        {"--virtual", "--from", t.TempDir()},
		"must not be empty":         {"--virtual", "--from="},
		"inside --data-dir":         {"--fresh", "--from", file, "--data-dir", dir},
		"would remove backups from": {"--virtual", "--from", repository, "--", "--upkeep-backup-to", "file://" + filepath.ToSlash(repository)},
	} {
		out, err := exec.CommandContext(limited(t), proc.Build(t, "upkeep"), append([]string{"local"}, flags...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s", flags, err, out)
		}
	}
}
