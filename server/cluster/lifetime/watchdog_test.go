package lifetime

import (
	"errors"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/server/state/self"
)

// overtaken is a file system that calls a function during each sync of a directory.
type overtaken struct {
	vfs.OS
	meanwhile func() error
}

func (o overtaken) SyncDir(string) error { return o.meanwhile() }

// A member that stops because of damage starts again, even if a rebuild replaces its database at the last moment.
func TestRebuildOvertakesStop(t *testing.T) {
	dir := t.TempDir()
	open := func(name string) *backend.Backend {
		b, err := backend.Open(backend.Config{Path: filepath.Join(dir, name), NoSync: true})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	db, image := open("db"), open("image")
	defer db.Close()
	rebuild := func() error { return errors.Join(image.Close(), db.Replace(t.Context(), image.Path())) }
	w := Watchdog{
		Self: &self.Self{
			Config: config.Default(), State: &replica.State{Backend: db, Cluster: membership.New(1, 1)},
		},
		Life:  New(zap.NewNop(), func() error { return nil }),
		Notes: boot.Notes{Dir: boot.Dir{Snap: dir}, Files: overtaken{meanwhile: rebuild}, Logger: zap.NewNop()},
	}
	w.Self.Config.RebuildFromPeers = true
	close(w.Life.Started)
	db.Condemn(backend.ErrCorrupt)
	w.stopDamaged(db.Damage())
	if <-w.Life.Done; db.Damage() != nil || !errors.Is(w.Life.Err, selfcheck.ErrStartAgain) {
		t.Errorf("the damage is %v, and the member ends with %v", db.Damage(), w.Life.Err)
	}
}
