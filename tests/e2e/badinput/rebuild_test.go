//go:build linux

package badinput

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// damagedCluster is a cluster of three members, one of which loses its database repeatedly.
type damagedCluster struct {
	t    *testing.T
	c    *proc.Cluster
	m    *proc.Member
	puts int
}

func (w *damagedCluster) db() string { return filepath.Join(w.m.DataDir, "member", "snap", "db") }

func (w *damagedCluster) put(n int) {
	w.t.Helper()
	client := w.c.Members[1].Client()
	for range n {
		put(w.t, client, fmt.Sprintf("key-%03d", w.puts%50), strings.Repeat("v", 100+w.puts))
		w.puts++
	}
}

// checkRebuild starts the damaged member. Without --rebuild-from-peers, the start must fail with a message that names
// the problem and this flag. With the flag, the member must copy the database of another member. After that, it must
// start without the flag.
func (w *damagedCluster) checkRebuild(says string) {
	w.t.Helper()
	output := launch(w.m)
	ended{w.m.WaitExit(), output()}.says(w.t, 1, says, `--rebuild-from-peers`)
	before := w.m.Arguments()
	w.m.Append("--rebuild-from-peers")
	w.launchUntil("put the database of another member in place")
	w.m.WaitReady()
	w.checkHashes()
	w.m.Kill()
	w.m.Only(before...)
	w.m.Restart()
	w.put(3)
	w.checkHashes()
	aside, _ := filepath.Glob(w.db() + ".damaged-*")
	for _, path := range aside {
		check(w.t, os.Remove(path))
	}
	if len(aside) > 1 {
		w.t.Errorf("more than one damaged file was kept: %v", aside)
	}
}

// launchUntil starts the damaged member, and waits until this start has logged a text.
func (w *damagedCluster) launchUntil(text string) {
	w.t.Helper()
	output := launch(w.m)
	wait.Until(w.t, "the member logs "+text, func() bool { return strings.Contains(output(), text) })
}

// checkHashes compares the histories of all members.
func (w *damagedCluster) checkHashes() {
	w.t.Helper()
	resp, err := w.c.Members[1].Client().Get(w.t.Context(), "key-000")
	check(w.t, err)
	hashes := map[uint32]string{}
	for _, m := range w.c.Members {
		client := m.Client()
		_, err := client.Get(w.t.Context(), "key-000") // waits until the member has caught up
		check(w.t, err)
		hash, err := client.HashKV(w.t.Context(), m.ClientURL, resp.Header.Revision)
		check(w.t, err)
		hashes[hash.Hash] += " " + m.Name
	}
	if len(hashes) != 1 {
		w.t.Errorf("the members' histories differ: %v", hashes)
	}
}

// TestRebuildFromPeers: a member whose database is damaged, truncated or missing gets the database of another member.
// It keeps its identity, its log and its vote.
func TestRebuildFromPeers(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, upkeep(t), 3, "--snapshot-count=10", "--snapshot-catchup-entries=5", "--upkeep-keep-log-bytes=-1", "--upkeep-defrag=false")
	w := &damagedCluster{t: t, c: c, m: c.Members[0]}
	w.put(60)
	status, err := w.m.Client().Status(t.Context(), w.m.ClientURL)
	check(t, err)
	id := status.Header.MemberId

	t.Log("flipped bytes; without further writes, the log contains everything that the image has")
	awaitTrimmedLogs(c)
	w.m.Kill()
	info, err := os.Stat(w.db())
	check(t, err)
	for page := int64(2); page < 12 && page*4096 < info.Size(); page++ {
		overwrite(t, w.db(), page*4096, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
	}
	w.checkRebuild(`member/snap/db: page \d+`)

	t.Log("truncated; after many further writes, the log ends before the image")
	w.m.Kill()
	w.put(60)
	check(t, os.Truncate(w.db(), 6*4096))
	w.checkRebuild(`member/snap/db: the file has \d+ bytes.*cut off`)
	w.m.WaitOutput(`the log goes on from the received database`)

	t.Log("missing; the member is also killed during the rebuild")
	w.m.Kill()
	w.put(20)
	check(t, os.Remove(w.db()))
	before := w.m.Arguments()
	w.m.Append("--rebuild-from-peers")
	w.launchUntil("received another member's database")
	w.m.Kill()
	w.m.Only(before...)
	if w.m.Launch(); w.m.ReadyOrEnded() { // the rebuild had stored the received database before the kill
		w.checkHashes()
	} else {
		w.checkRebuild(`database file .*member/snap/db.* is missing`)
	}

	status, err = w.m.Client().Status(t.Context(), w.m.ClientURL)
	check(t, err)
	if status.Header.MemberId != id {
		t.Errorf("the member has the ID %x, want %x as before", status.Header.MemberId, id)
	}
	t.Log("undamaged; the flag has no effect")
	w.m.Kill()
	w.m.Append("--rebuild-from-peers")
	w.m.Restart()
	w.m.WaitOutput(`--rebuild-from-peers: the database can be used`)
	w.checkHashes()
}

// TestRebuildWithoutPeers checks rebuilds that are impossible. They are refused with a message about the alternatives,
// and nothing is changed.
func TestRebuildWithoutPeers(t *testing.T) {
	t.Parallel()
	t.Run("alone", func(t *testing.T) {
		p := newKilledMember(t)
		check(t, os.Truncate(p.db(), 6*4096))
		m := proc.Prepare(t, upkeep(t), "m0", p.dir, p.peerURL, "--rebuild-from-peers")
		m.Restart()
		m.WaitOutput(`rebuilding it from the log.*cut off`)
		p.checkKeys(t, m)
	})
	t.Run("two members", func(t *testing.T) {
		c := proc.Start(t, upkeep(t), 2)
		w := &damagedCluster{t: t, c: c, m: c.Members[0]}
		w.put(5)
		w.m.Kill() // the cluster has no majority any more
		overwrite(t, w.db(), 0, make([]byte, 2*4096))
		w.m.Append("--rebuild-from-peers")
		w.m.Restart()
		w.checkHashes()
	})
	t.Run("nobody answers", func(t *testing.T) {
		c := proc.Start(t, upkeep(t), 2)
		w := &damagedCluster{t: t, c: c, m: c.Members[0]}
		w.put(5)
		c.Kill()
		overwrite(t, w.db(), 0, make([]byte, 2*4096))
		w.m.Append("--rebuild-from-peers")
		w.m.Launch()
		wait.Until(t, "a line that says so", func() bool {
			return strings.Contains(w.m.Output(), "cannot take the database of another member yet")
		})
		c.Members[1].Launch() // the rebuilt member restores the majority
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := w.m.Client().Get(ctx, "key-000")
		check(t, err)
		w.checkHashes()
	})
}
