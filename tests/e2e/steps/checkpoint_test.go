package steps

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/memberfiles"
)

// killAtCheckpoint stops a member with many keys. Before it ends, the member writes a checkpoint of its key index,
// stores the checkpoint's ID in the database, and replaces the old file. The test kills a member during these steps.
// After every kill, the next start must find all keys.
func killAtCheckpoint(t *testing.T) {
	t.Parallel()
	flags := []string{"--upkeep-defrag=false", "--upkeep-check-interval=0"}
	program := proc.Build(t, "upkeep")
	c := proc.Start(t, program, 1, flags...)
	const keys, perTxn = 120_000, 120 // enough for the member to write a checkpoint
	client := c.Client()
	for i := 0; i < keys; i += perTxn {
		var puts []clientv3.Op
		for j := range perTxn {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("many/%07d", i+j), "v"))
		}
		if _, err := client.Txn(t.Context()).Then(puts...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	original := c.Members[0]
	want := historyOf(t, original)
	original.Kill()
	flags = append(flags, "--initial-advertise-peer-urls="+original.PeerURL, "--initial-cluster=m0="+original.PeerURL)
	root, file, temporary := t.TempDir(), "data/member/snap/index.checkpoint", "data/member/snap/tmp-index.checkpoint"
	steps := []string{"write data/member/snap/db", "rename " + temporary + " to " + file}
	if longrun.Asked(t) {
		steps = append(steps, "create "+temporary, "write "+temporary, "sync "+temporary, "sync data/member/snap")
	}
	for i, step := range steps {
		dir := filepath.Join(root, fmt.Sprint(i))
		memberfiles.Copy(t, original.DataDir, dir)
		m := proc.Prepare(t, program, "m0", dir, original.PeerURL, flags...)
		v := &victim{t: t, c: &proc.Cluster{Members: []*proc.Member{m}}}
		v.intercept(m)
		m.Restart()
		if err := v.watch.Err(); err != nil {
			t.Skipf("system calls cannot be intercepted: %v", err)
		}
		dying := v.arm(moment{step, 1})
		m.Stop()
		select {
		case <-dying:
		default:
			t.Errorf("the step %q did not occur", step)
		}
		v.watch.Ask(nil)
		// The first start may find no complete checkpoint. It writes one when it stops, so the second start must find
		// it.
		for range 2 {
			m.Restart()
			if got := historyOf(t, m); got != want {
				t.Errorf("killed instead of %q: %s, want %s", step, got, want)
			}
			m.Stop()
			v.checkFiles(m)
		}
		if !strings.Contains(m.Output(), "read the key index from its checkpoint") {
			t.Errorf("killed instead of %q: no later start has used a checkpoint\n%s", step, m.Output())
		}
		if t.Failed() {
			return
		}
	}
}

// historyOf describes the keys below many/, according to the key index and to the database.
func historyOf(t *testing.T, m *proc.Member) string {
	t.Helper()
	client := m.Client()
	defer client.Close()
	keys, err := client.Get(t.Context(), "many/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		t.Fatal(err)
	}
	hash, err := client.HashKV(t.Context(), m.ClientURL, keys.Header.Revision)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d keys, hash %d at revision %d", keys.Count, hash.Hash, keys.Header.Revision)
}
