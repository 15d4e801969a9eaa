package identity

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

func smallFile(m *cluster.Member, name string) string {
	return filepath.Join(m.DataDir(), "member", "snap", name)
}

// Whatever happens to one of its small files, a member continues under its ID, and leaves no damaged file.
func TestSmallFilesHeal(t *testing.T) {
	flip := func(bits byte) func(file, content []byte) []byte {
		return func(file, _ []byte) []byte {
			from := max(0, bytes.Index(file, []byte(`"lineage":`)))
			file[from+bytes.IndexAny(file[from:], "01234567")] ^= bits
			return file
		}
	}
	for kind, change := range map[string]func(file, content []byte) []byte{
		"one bit":            flip(1),
		"two bits":           flip(3),
		"zeroes":             func(file, _ []byte) []byte { return make([]byte, len(file)) },
		"an earlier release": func(_, content []byte) []byte { return content },
	} {
		t.Run(kind, func(t *testing.T) {
			bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
				m := c.Follower()
				id := m.Status().Header.MemberId
				for _, name := range datadir.CheckedFiles() {
					path := smallFile(m, name)
					file, err := os.ReadFile(path)
					if errors.Is(err, fs.ErrNotExist) {
						continue
					}
					want, _, err := datadir.ReadChecked(vfs.OS{}, path)
					succeed(t, err)
					m.Stop()
					succeed(t, os.WriteFile(path, change(file, want), 0o600))
					m.Restart()
					if time.Sleep(time.Second); !accepts(m, name) || m.Status().Header.MemberId != id {
						t.Fatalf("%s: the member does not serve under its ID", name)
					}
					got, state, err := datadir.ReadChecked(vfs.OS{}, path)
					isDropped := name == datadir.Founding && errors.Is(err, fs.ErrNotExist)
					if !isDropped && (state != datadir.Sound || !bytes.Equal(got, want)) {
						t.Errorf("%s has %q, state %d, error %v; want %q", name, got, state, err, want)
					}
				}
			})
		})
	}
}

// Only lineage.json shows that --force-new-cluster has stayed in the settings. Damage must not make the flag new.
func TestDamageDoesNotRenewForgottenFlag(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		m := c.Member(0)
		m.Reconfigure(force)
		time.Sleep(70 * time.Second)
		m.Stop()
		kill(c.Members()[1:]...)
		succeed(t, os.Truncate(smallFile(m, datadir.Lineage), 10))
		m.Run()
		expectAskedAgain(t, m)
	})
}
