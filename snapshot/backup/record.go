package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Record stores the result of a verification in the manifest of the backup. If the backup has been removed, the error
// is an ErrUnknown. If only its data is missing, Record stores nothing, because List reports that anyway.
//
// Another process may remove the backup at any time, and a store cannot replace an object on the condition that it
// exists. So both sides check after the other one could have acted:
//
//	Record: 1. write the manifest    2. delete it if the data is gone
//	Remove: a. delete the manifest   b. delete the data   c. delete the manifest again
//
// If step 1 comes before step c, Remove deletes the new manifest. Otherwise step 2 comes after step b, and Record does.
//
// The process may be killed between its two steps. So an object next to the manifest, the intent, exists during both.
// A manifest that has an intent but no data belongs to a removed backup: List omits it, and Sweep deletes it.
//
// If Remove is killed between steps b and c, a manifest from step 1 may remain. Its backup looks damaged until the next pruning.
func (r *Repository) Record(ctx context.Context, m *Manifest, v *Verification) error {
	// Look for the data first. If the manifest exists after that, missing data was lost, and not removed by Remove.
	_, dataErr := r.store.Stat(ctx, m.Object.Name)
	stored, err := r.stored(ctx, m.ID)
	if err != nil || errors.Is(dataErr, ErrNotExist) {
		return err
	}
	if dataErr != nil {
		return dataErr
	}
	verified := *stored // not m, whose times List may have corrected
	verified.Verification = v
	intent := m.ID + intentInfix + strings.ToLower(rand.Text())
	if err = r.putText(ctx, intent, intentText); err == nil {
		err = r.publish(ctx, &verified)
	}
	// A write that has failed or was cancelled may still have taken effect, so step 2 always follows.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if _, dataErr = r.store.Stat(ctx, m.Object.Name); errors.Is(dataErr, ErrNotExist) {
		err, dataErr = removedError(m.ID), r.store.Delete(ctx, m.ID+manifestSuffix)
	}
	if dataErr != nil {
		return errors.Join(err, dataErr)
	}
	if r.store.Delete(ctx, intent) != nil { // the credentials may not permit deletions
		err = cmp.Or(err, r.putText(ctx, intent, ""))
	}
	return err
}

// The name of an intent consists of the ID of its backup, intentInfix, and a random text. An empty intent has ended.
const intentInfix, intentText = ".verifying-", "A verification is writing the manifest of this backup.\n"

// intentAge is the age at which Sweep deletes an intent. While one is left over, a loss of the data would look like a removal.
const intentAge = time.Hour

// hasIntent reports whether objects contains an intent for the backup with the given ID.
func hasIntent(objects map[string]ObjectInfo, id string) bool {
	for name, o := range objects {
		if o.Size > 0 && strings.HasPrefix(name, id+intentInfix) {
			return true
		}
	}
	return false
}

// undoTimeout limits the time for which Record continues after its context has ended.
const undoTimeout = 30 * time.Second

// stored returns the manifest of a backup as it is in the store. If the backup has been removed, the error is an
// ErrUnknown.
func (r *Repository) stored(ctx context.Context, id string) (m *Manifest, err error) {
	info, err := r.store.Stat(ctx, id+manifestSuffix)
	if err == nil {
		m, err = r.manifest(ctx, info)
	}
	if errors.Is(err, ErrNotExist) {
		return nil, removedError(id)
	}
	return m, err
}

func removedError(id string) error {
	return fmt.Errorf("%w: backup %s was removed during its verification", ErrUnknown, id)
}
