package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// misreporting is a store whose listings a test changes.
type misreporting struct {
	backup.Store
	change func([]backup.ObjectInfo) []backup.ObjectInfo
}

func (s *misreporting) List(ctx context.Context) ([]backup.ObjectInfo, error) {
	objects, err := s.Store.List(ctx)
	return s.change(objects), err
}

// If the prefix has two slashes in a row, some servers store and return the objects, but do not list their names.
func TestLocationThatHidesItsBackups(t *testing.T) {
	t.Run("SeaweedFS", func(t *testing.T) {
		checkHidingLocation(t, func([]backup.ObjectInfo) []backup.ObjectInfo { return nil })
	})
	t.Run("rclone", func(t *testing.T) {
		checkHidingLocation(t, func(objects []backup.ObjectInfo) []backup.ObjectInfo {
			for n := range objects {
				objects[n].Name = "prod/etcd/" + objects[n].Name
			}
			return objects
		})
	})
}

func checkHidingLocation(t *testing.T, hide func([]backup.ObjectInfo) []backup.ObjectInfo) {
	m, files := newMember(t), store(t, t.TempDir())
	m.write("a=1")
	blind := backup.NewRepository(&misreporting{files, hide})
	refused := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, backup.ErrLocation) || !strings.Contains(err.Error(), "//") {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, usedBefore := range []bool{false, true} {
		o := m.options(blind, backup.Full)
		o.UsedBefore = usedBefore
		_, err := backup.Run(t.Context(), o)
		refused(fmt.Sprint("a backup, used before: ", usedBefore), err)
	}
	corrected := backup.NewRepository(files)
	m.run(corrected, backup.Full)
	restored(t, corrected, backup.Target{})
	_, err := blind.PlanRestore(t.Context(), backup.Target{})
	refused("a restore", err)
}

func TestRepositoryAppearsDuringAListing(t *testing.T) {
	m, files := newMember(t), store(t, t.TempDir())
	m.write("a=1")
	late := &misreporting{files, func(objects []backup.ObjectInfo) []backup.ObjectInfo {
		if len(objects) == 0 {
			m.run(backup.NewRepository(files), backup.Full)
		}
		return objects
	}}
	restored(t, backup.NewRepository(late), backup.Target{})
}

// Data without a manifest may belong to a backup that is being verified.
func TestDataOfUnknownAgeStays(t *testing.T) {
	const data = "20260101T000000Z-full-7-0123456789.db"
	files := store(t, t.TempDir())
	must(t, files.Put(t.Context(), data, 0, func(io.Writer) error { return nil }))
	for _, modified := range []time.Time{{}, time.Now().AddDate(0, 0, -3)} {
		r := backup.NewRepository(&misreporting{files, func(objects []backup.ObjectInfo) []backup.ObjectInfo {
			for n := range objects {
				objects[n].Modified = modified
			}
			return objects
		}})
		_, err := r.Prune(t.Context(), 0, backup.Retention{}, false)
		must(t, err)
		if _, err := files.Stat(t.Context(), data); (err == nil) != modified.IsZero() {
			t.Errorf("modified at %v: %v", modified, err)
		}
	}
}

var errStoreDown = errors.New("the store is down")

// listsOnly is a store that lists the manifests of a week, and fails to return any of them.
type listsOnly struct {
	backup.Store
	reads atomic.Int64
}

func (s *listsOnly) Location() string { return "a store that is down" }

func (s *listsOnly) List(context.Context) (objects []backup.ObjectInfo, err error) {
	for n := range 2016 {
		objects = append(objects, backup.ObjectInfo{Name: fmt.Sprintf("20260101T000000Z-full-7-%010d.json", n)})
	}
	return objects, nil
}

func (s *listsOnly) Get(context.Context, string) (io.ReadCloser, error) {
	s.reads.Add(1)
	return nil, errStoreDown
}

func TestListingEndsAtTheFirstFailure(t *testing.T) {
	s := &listsOnly{}
	if _, err := backup.NewRepository(s).List(t.Context()); !errors.Is(err, errStoreDown) || s.reads.Load() > 100 {
		t.Errorf("%d reads: %v", s.reads.Load(), err)
	}
}
