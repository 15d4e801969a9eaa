package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// deny refuses the requests for which match returns true, as S3 does if the credentials lack a permission.
func deny(match func(*http.Request) bool) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		if !match(r) {
			return false
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>AccessDenied</Code></Error>")
		return true
	}
}

func wantRemains(t *testing.T, err error, permission string) {
	t.Helper()
	remains := new(backup.RemainsError)
	if !errors.As(err, &remains) || !strings.Contains(err.Error(), permission) || !strings.Contains(err.Error(), "lifecycle rule") {
		t.Errorf("%v, want a RemainsError that names %s and the alternative", err, permission)
	}
}

// versions returns the number of stored versions of all objects, including delete markers.
func (g *gateway) versions() (n int) {
	g.t.Helper()
	for info := range g.client().ListObjects(context.Background(), bucketName, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		must(g.t, info.Err)
		n++
	}
	return n
}

// A bucket with versioning keeps what is deleted. So all versions must be deleted, or an error must say that they remain.
func TestVersionedBucket(t *testing.T) {
	ctx := context.Background()
	g := startGateway(t)
	g.process.Kill()
	g.start("", "--versions", filepath.Join(g.root, "versions"))
	g.makeBucket()
	must(t, g.client().EnableVersioning(ctx, bucketName))
	f := startFaults(t, g)
	s := f.store(t)
	put := func(name string) {
		t.Helper()
		must(t, s.Put(ctx, name, 1, func(w io.Writer) error { _, err := io.WriteString(w, name); return err }))
	}
	for range 3 {
		put("a")
	}
	put("b")
	must(t, s.Delete(ctx, "a"))
	must(t, s.Delete(ctx, "missing"))
	must(t, s.Sweep(ctx, time.Now()))
	if n := g.versions(); n != 1 {
		t.Errorf("%d versions remain, want only that of b", n)
	}
	f.set(0, deny(func(r *http.Request) bool { return r.Method == http.MethodDelete && r.URL.Query().Has("versionId") }))
	must(t, s.Delete(ctx, "b"))
	if objects, err := s.List(ctx); err != nil || len(objects) > 0 {
		t.Errorf("after deleting everything: %v, %v", objects, err)
	}
	wantRemains(t, s.Sweep(ctx, time.Now()), "s3:DeleteObjectVersion")
}

// If the credentials may not list unfinished uploads, old backups are still removed.
func TestMissingPermissions(t *testing.T) {
	ctx := context.Background()
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	f.set(0, deny(func(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.Query().Has("uploads") }))
	m, r := newMember(t), backup.NewRepository(f.store(t))
	for i := range 3 {
		m.write(fmt.Sprint("a=", i))
		m.run(r, backup.Full)
	}
	decisions, err := r.Prune(ctx, 0, backup.Retention{Count: 1}, false)
	wantRemains(t, err, "s3:ListBucketMultipartUploads")
	inventory, err := r.List(ctx)
	if err != nil || len(decisions) != 3 || len(inventory.Backups) != 1 {
		t.Errorf("%d decisions, %d backups remain, %v", len(decisions), len(inventory.Backups), err)
	}
}

// Some servers accept an object in parts only if all of them, except the last one, have the same size.
func TestPartsHaveTheSameSize(t *testing.T) {
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	var mu sync.Mutex
	var sizes []int64
	f.set(0, func(_ http.ResponseWriter, r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.URL.Query().Has("partNumber") {
			sizes = append(sizes, r.ContentLength)
		}
		return false
	})
	const size = 28 << 20
	must(t, f.store(t).Put(context.Background(), "a", 1, func(w io.Writer) error {
		_, err := w.Write(make([]byte, size))
		return err
	}))
	if len(sizes) != 6 {
		t.Fatalf("parts of %d bytes, want 6", sizes)
	}
	for _, n := range sizes[:5] {
		if n != sizes[0] {
			t.Errorf("parts of %d bytes", sizes)
		}
	}
}
