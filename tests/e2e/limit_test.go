package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// etcdutl can raise the revision of a restored store almost to the largest possible value. Such a store can be read and
// copied, refuses writes, and stops normally.
func TestRevisionNearItsEnd(t *testing.T) {
	upkeep, ctl := proc.Build(t, "upkeep"), proc.Build(t, "upkeepctl")
	origin := proc.Start(t, upkeep, 1)
	backup := filepath.Join(t.TempDir(), "backup.db")
	first := tool{t, ctl, origin.Endpoints()}
	first.run("put", "a", "1")
	first.run("snapshot", "save", backup)

	peerURL := fmt.Sprintf("http://127.0.0.1:%d", ports.Free(t, 1)[0])
	restore := []string{"snapshot", "restore", backup, "--name", "m0", "--initial-cluster", "m0=" + peerURL,
		"--initial-advertise-peer-urls", peerURL, "--mark-compacted", "--bump-revision", "9223372036854775800"}
	dir := filepath.Join(t.TempDir(), "restored")
	tool{t, ctl, ""}.fails("--bump-revision is too large", append(restore, "--data-dir", dir)...)
	tool{t, proc.Peer(t, "etcdutl"), ""}.run(append(restore, "--data-dir", dir)...)

	m := proc.Single(t, upkeep, dir, peerURL)
	second := tool{t, ctl, m.ClientURL}
	for range 2 {
		second.fails("the revision is at its limit", "put", "a", "2")
		expect(t, "get", second.run("get", "a"), `^a\n1\n`)
		m.Stop() // fails the test if the member does not stop
		m.Restart()
	}
}
