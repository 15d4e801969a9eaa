package backup

import (
	"context"
	"errors"
	"fmt"
)

// ErrMissing is returned if there is no repository at a location that had one before.
var ErrMissing = errors.New("backup: the repository is missing")

// markerName is the name of the object that marks a location as a repository. It protects against a file system that is
// not mounted: the empty mount point would look like a new repository, and backups would fill the disk below it.
const markerName = "upkeep-repository.txt"

const markerText = "This is a repository of backups written by Upkeep. Do not remove this file. Members that have written backups here\n" +
	"refuse to write again if both this file and the backups are missing.\n"

// checkMarker marks the location as a repository, if it is new or was created by an earlier version that set no marker.
// If the location is empty although usedBefore is set, it returns an error instead.
func (r *Repository) checkMarker(ctx context.Context, inventory *Inventory, usedBefore bool) error {
	if inventory.marked {
		return nil
	}
	if usedBefore && len(inventory.Backups)+len(inventory.Problems) == 0 {
		return fmt.Errorf("%w: this cluster has written backups to %s, but the location is empty now; mount the file system, or correct the "+
			"location; to start a new repository there, create an empty file %s in it", ErrMissing, r.Location(), markerName)
	}
	return r.putText(ctx, markerName, markerText)
}
