package local

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
)

// Members store each other's addresses, and cannot change them without a majority. So a cluster that is forced is
// founded again, from the newest data of its members:
//
//  1. The new members are prepared in nextDir. Nothing else changes.
//  2. Their layout is written to nextDir. From then on, the next run completes the change after a crash.
//  3. The old members move to previousDir.
//  4. The new members and their layout take their place.
const nextDir, previousDir = "next-members", "previous-members"

// takeForce removes --force-new-cluster from the members' settings, and reports whether it was set. If every member got
// it, each would become a cluster of its own.
func takeForce(flags, environ []string) (otherFlags, otherEnviron []string, force bool) {
	take := func(setting string) bool {
		name, value, _ := strings.Cut(setting, "=")
		on, err := strconv.ParseBool(cmp.Or(value, "true"))
		if err != nil || !slices.Contains(forceNames, name) || strings.HasSuffix(setting, "=") {
			return false
		}
		force = on
		return true
	}
	otherEnviron = slices.DeleteFunc(slices.Clone(environ), take)
	otherFlags = slices.DeleteFunc(slices.Clone(flags), take)
	return otherFlags, otherEnviron, force
}

var forceNames = []string{"--force-new-cluster", "-force-new-cluster", "ETCD_FORCE_NEW_CLUSTER"}

// refound replaces the members with new ones that have the newest data of the old ones.
func (o *options) refound(ctx context.Context, held *os.File) error {
	next := filepath.Join(o.dataDir, nextDir)
	if err := os.MkdirAll(filepath.Join(next, previousDir), 0o700); err != nil {
		return err
	}
	var old, founders []engine.Place
	for _, s := range o.specs() {
		old = append(old, engine.Place{Number: s.number, DataDir: s.dataDir})
		founders = append(founders, engine.Place{Number: s.number, PeerURL: s.peerURL(), DataDir: filepath.Join(next, s.name)})
	}
	path, _, err := engine.Salvage(ctx, old, filepath.Join(next, "work"), true)
	if err != nil || path == "" {
		return err
	}
	if _, err := engine.Restore(ctx, path, 0, founders); err != nil {
		return err
	}
	o.added = 0
	text, _ := json.Marshal(o.layout()) // numbers can always be encoded
	if err := vfs.WriteFile(vfs.OS{}, filepath.Join(next, "temporary"), filepath.Join(next, layoutFile), text); err != nil {
		return err
	}
	return o.completeRefounding(held)
}

// completeRefounding executes the steps 3 and 4, or removes the traces of an incomplete step 1.
func (o *options) completeRefounding(held *os.File) error {
	next := filepath.Join(o.dataDir, nextDir)
	if _, err := os.Stat(filepath.Join(next, layoutFile)); errors.Is(err, fs.ErrNotExist) || o.fresh {
		return os.RemoveAll(next)
	}
	if err := swapMembers(o.dataDir); err != nil {
		return err
	}
	o.added = 0
	if err := writeLayout(held, o.layout()); err != nil {
		return err
	}
	return os.RemoveAll(next)
}

// swapMembers moves the old members away, and the new ones into their place. It can be repeated after a crash.
func swapMembers(dir string) error {
	gathered, previous := filepath.Join(dir, nextDir, previousDir), filepath.Join(dir, previousDir)
	if _, err := os.Stat(gathered); !errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(moveMembers(dir, gathered), os.RemoveAll(previous)); err != nil {
			return err
		}
		if err := vfs.RenameDurably(vfs.OS{}, gathered, previous); err != nil {
			return err
		}
	}
	return moveMembers(filepath.Join(dir, nextDir), dir)
}

func moveMembers(from, to string) error {
	dirs, err := memberDirs(from)
	for _, dir := range dirs {
		err = errors.Join(err, vfs.RenameDurably(vfs.OS{}, dir, filepath.Join(to, filepath.Base(dir))))
	}
	return err
}
