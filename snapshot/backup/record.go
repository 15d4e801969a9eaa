package backup

import (
	"context"
	"errors"
	"fmt"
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
	// A write that has failed or was cancelled may still have taken effect, so step 2 always follows.
	err = r.publish(ctx, &verified)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if _, dataErr = r.store.Stat(ctx, m.Object.Name); !errors.Is(dataErr, ErrNotExist) {
		return errors.Join(err, dataErr)
	}
	if err := r.store.Delete(ctx, m.ID+manifestSuffix); err != nil {
		return err
	}
	return removedError(m.ID)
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
