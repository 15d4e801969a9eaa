package local

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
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
	if contains(o.dataDir, o.from) && !o.virtual && !o.json {
		return fmt.Errorf("--from %s is inside --data-dir, whose contents would be replaced; move it, or choose another directory", o.from)
	}
	flags, err := config.Parse(o.specs()[0].args, environ)
	if err == nil && flags.Upkeep.BackupTo != "" && contains(flags.Upkeep.BackupTo, o.from) {
		return errors.New("--upkeep-backup-to names the repository of --from, and would remove backups from it; choose another location")
	}
	return nil // checkExtra reports invalid flags
}

// contains reports whether a file or a repository is the same as outer, or inside it.
func contains(outer, location string) bool {
	inside, err := filepath.Rel(resolved(outer), resolved(location))
	return err == nil && filepath.IsLocal(inside)
}

// resolved returns the same path for all names of a file or of a repository. It ignores the server of a bucket, which has many names.
func resolved(location string) string {
	if strings.HasPrefix(location, "s3://") {
		bucket, _ := s3.Parse(location) // opening the repository reports the error
		return filepath.Join("s3", bucket.Bucket, bucket.Prefix)
	}
	if store, err := s3.Open(location); err == nil {
		location = store.Location()
	}
	if real, err := filepath.EvalSymlinks(location); err == nil {
		return real
	}
	return location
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
