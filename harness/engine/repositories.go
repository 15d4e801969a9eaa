package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// repositories makes the locations in --upkeep-backup-to usable after a reset. A repository belongs to one history, so
// a new cluster cannot add to the backups of the last one. These therefore move to a subdirectory, and each test finds
// its own backups at the same location.
//
// Backups are never deleted, and a repository that had some before this run is never changed.
type repositories struct {
	open func(location string) (backup.Store, error)

	mu sync.Mutex
	// own reports for each location whether it had no backups before a member first used it.
	own  map[string]bool
	last int // the number of the latest subdirectory
}

// use must be called before a member starts with a location. It does nothing for "".
func (r *repositories) use(location string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.own[location]; !known && location != "" {
		used, err := HasBackups(context.Background(), location, r.open)
		r.own[location] = err == nil && !used // the member reports an error
	}
}

// checkUnused returns an error if a location has backups. It is for the data of a user, whose scripts expect these
// backups where they are.
func (r *repositories) checkUnused(ctx context.Context, location string) error {
	if location == "" {
		return nil
	}
	used, err := HasBackups(ctx, location, r.open)
	if err != nil {
		return verbs.Conflict("--upkeep-backup-to: %v; nothing was changed", err)
	}
	if used {
		return verbs.Conflict("--upkeep-backup-to %s has backups, and a new cluster needs a location of its own; "+
			"move them away, or start with --fresh and another location; nothing was changed", location)
	}
	return nil
}

// vacate moves the backups of this run out of their repositories. No member may be running.
//
// A test may leave its repository unusable, which must not keep the next one from starting. The backups then stay until
// a later call, and a member that uses the location reports that its own ones fail.
func (r *repositories) vacate(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for location, own := range r.own {
		if own {
			_ = r.vacateLocked(ctx, location) // see above
		}
	}
}

func (r *repositories) vacateLocked(ctx context.Context, location string) error {
	from, err := r.open(location)
	if err != nil {
		return err
	}
	objects, err := objectsOfBackups(ctx, from)
	if err != nil || len(objects) == 0 {
		return err
	}
	to, err := r.nextSubdirectoryLocked(ctx, location)
	if err != nil {
		return err
	}
	// A store cannot rename. Nothing is deleted before all copies are durable.
	for _, o := range objects {
		if err := copyObject(ctx, o, from, to); err != nil {
			return err
		}
	}
	for _, o := range objects {
		err = errors.Join(err, from.Delete(ctx, o.Name))
	}
	return err
}

// nextSubdirectoryLocked returns an empty store below a location.
func (r *repositories) nextSubdirectoryLocked(ctx context.Context, location string) (backup.Store, error) {
	query := ""
	if at := strings.IndexByte(location, '?'); at >= 0 && strings.HasPrefix(location, "s3://") {
		location, query = location[:at], location[at:]
	}
	for {
		r.last++
		store, err := r.open(fmt.Sprintf("%s/before-reset-%d%s", strings.TrimSuffix(location, "/"), r.last, query))
		if err != nil {
			return nil, err
		}
		if found, err := store.List(ctx); err != nil || len(found) == 0 {
			return store, err
		}
	}
}

// objectsOfBackups lists the objects of a store that belong to a backup. A directory may also have other files.
func objectsOfBackups(ctx context.Context, store backup.Store) ([]backup.ObjectInfo, error) {
	found, err := backup.NewRepository(store).List(ctx)
	if err != nil {
		return nil, err
	}
	backups := slices.Concat(found.Backups, found.Unreadable)
	objects, err := store.List(ctx)
	return slices.DeleteFunc(objects, func(o backup.ObjectInfo) bool {
		return !slices.ContainsFunc(backups, func(m *backup.Manifest) bool { return strings.HasPrefix(o.Name, m.ID) })
	}), err
}

func copyObject(ctx context.Context, o backup.ObjectInfo, from, to backup.Store) error {
	return to.Put(ctx, o.Name, o.Size, func(w io.Writer) error {
		data, err := from.Get(ctx, o.Name)
		if err != nil {
			return err
		}
		defer data.Close()
		_, err = io.Copy(w, data)
		return err
	})
}
