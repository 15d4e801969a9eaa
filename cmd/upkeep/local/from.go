package local

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/engine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup/s3"
)

// copySource copies the data that --from names into a temporary directory, and sets o.source. remove deletes the copy.
func (o *options) copySource(environ []string) (remove func() error, err error) {
	if err := o.protectSource(environ); err != nil {
		return nil, err
	}
	dir, remove, err := tempDir()
	if err != nil {
		return nil, err
	}
	ctx, cancel := untilSignal()
	defer cancel()
	if o.source, err = engine.CopySource(ctx, o.from, filepath.Join(dir, "source"), s3.Open); err != nil {
		return nil, errors.Join(fmt.Errorf("--from %s: %w", o.from, err), remove())
	}
	return remove, nil
}

// protectSource returns an error if the cluster would change or delete the source of --from.
func (o *options) protectSource(environ []string) error {
	source := resolved(o.from)
	if inside, err := filepath.Rel(resolved(o.dataDir), source); err == nil && filepath.IsLocal(inside) && !o.virtual && !o.json {
		return fmt.Errorf("--from %s is inside --data-dir, whose contents would be replaced; move it, or choose another directory", o.from)
	}
	flags, err := config.Parse(o.specs()[0].args, environ)
	if err == nil && flags.Upkeep.BackupTo != "" && resolved(flags.Upkeep.BackupTo) == source {
		return errors.New("--upkeep-backup-to names the repository of --from, and would remove backups from it; choose another location")
	}
	return nil // checkExtra reports invalid flags
}

// resolved returns the same text for all names of a file or of a repository.
func resolved(location string) string {
	if store, err := s3.Open(location); err == nil {
		location = store.Location()
	}
	if real, err := filepath.EvalSymlinks(location); err == nil {
		return real
	}
	return strings.TrimSuffix(location, "/")
}

// restoreSource creates the data directories of processes from the copy of --from, if there is one.
func (o *options) restoreSource(specs []spec) error {
	if o.source == "" {
		return nil
	}
	var founders []engine.Place
	for _, s := range specs {
		founders = append(founders, engine.Place{Number: s.number, PeerURL: s.peerURL(), DataDir: s.dataDir})
	}
	if _, err := engine.Restore(context.Background(), o.source, 0, founders); err != nil {
		return fmt.Errorf("--from %s: %w", o.from, err)
	}
	return nil
}
